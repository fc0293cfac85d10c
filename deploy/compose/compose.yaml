# Backs up the labelled containers of this host every night. In this folder:
#
#   (umask 077; openssl rand -hex 24 >password)       keep a copy of it somewhere else
#   docker compose run --rm hasteward init
#   docker compose up -d
#
# Whoever has Docker's socket is root on the host, and so is this container.
services:
  hasteward:
    image: hasteward:0.2.4
    command: [serve, --local]
    restart: unless-stopped
    # time for a run to clean up
    stop_grace_period: 2m
    init: true
    user: "0:0"
    # Notifications name the host, and `H` in a schedule depends on it.
    hostname: hasteward
    read_only: true
    # its own mounts need no backup
    labels: {clinic.hasteward.prplanit.com/exclude: "true"}
    environment:
      HASTEWARD_CONFIG: /config.toml
      XDG_STATE_HOME: /state
      XDG_CACHE_HOME: /state/cache
    tmpfs: [/tmp]
    volumes:
      - ./config.toml:/config.toml:ro
      - ./password:/password:ro
      - ${BACKUPS:-/srv/backups}:/backups
      # also tells a new container that the lock of a killed one can be removed
      - state:/state
      # the host's docker client matches the version of its daemon
      - ${DOCKER_PROGRAM:-/usr/bin/docker}:/usr/local/bin/docker:ro
      - ${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock

volumes:
  state:
