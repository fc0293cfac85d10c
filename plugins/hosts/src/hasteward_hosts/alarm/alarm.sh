# Runs after each start of hasteward's timer, and tells people if hasteward could not.
# It needs neither Python nor the configuration file. `timer install` sets $python, $config, $flag and
# PATH above. Cron passes the exit status as $1, and systemd in variables. A long run passes 0 and `running`.
#
# Files in its folder:
#   routes/ID.KIND   curl's options for one address; they are secret
#   jobs             the history file of each scheduled job, and for a backup its name
#   observed         hasteward has begun this run, so it has told of an error itself
#   broken, killed   what is wrong now; also stuck
#   ID.KIND.told-*   when that was told
# Those that this script writes are empty, so that a full disk does not stop it.

status=${1:-$EXIT_STATUS}
trap 'exit "${1:-0}"' EXIT
umask 077
cd "${0%/*}" || exit
# two at once would tell the same thing twice
exec 9<.
flock -w 60 9 2>/dev/null
rm -f stuck
# `systemctl stop` has run out of patience
[ "$SERVICE_RESULT" = timeout ] && exit

last_backups() {
  while read -r file name; do
    [ -n "$name" ] || continue
    time=$(sed -n 's/.*"succeeded": *"\(.\{10\}\)T\(.\{5\}\).*/\1 \2 UTC/p' "../jobs/$file" 2>/dev/null)
    printf '  %s  %s\n' "${time:-(none)}" "$name"
  done <jobs | LC_ALL=C sort | sed '1s/^/Last good backup:\n/; 6{s/.*/  and later ones/;q;}'
}

# While a killed job waits for its retry, a run that ends well proves nothing.
any_killed() {
  while read -r file _; do
    grep -qs '"error": *"job.killed"' "../jobs/$file" && return
  done <jobs
  return 1
}

# A job holds the lock of its mark while it runs. It is not stopped: a first backup may take days.
any_stuck() {
  while read -r file name; do
    [ -n "$(find "../running/$file" -size +0 -mtime +0 2>/dev/null)" ] || continue
    flock -sn -E 9 "../running/$file" true
    [ $? = 9 ] && return
  done <jobs
  return 1
}

# Sets $title and $body. Fails if a first error is gone already, as one during an upgrade is.
compose() {
  case $state in
    well)
      title="timer is OK again" body="The jobs of $config are started again." next="get status" ;;
    killed)
      title="run was killed" next="get status"
      body="A run of the timer was killed, perhaps for lack of memory. It is retried, later each time." ;;
    stuck)
      title="run has not ended for a day" next="get runs"
      body="A job${name:+ ($name)} is still running, and no other starts until it ends."
      body="$body If its log shows that it hangs, stop it, and give it a timeout." ;;
    broken)
      output=$(timeout 60 "$python" -P -m hasteward run --due --dry-run --quiet --config "$config" 2>&1)
      again=$?
      [ "$again" = 0 ] && [ -z "$lasting" ] && return 1
      title="no backups are made" next="run --due --dry-run"
      body=$(printf '%s\n' "$output" | sed -n 's/^error: //p' | head -n 1)
      case $again:$body in
        1: | 126: | 127:)
          body="hasteward cannot start, so install it again: $(printf '%s\n' "$output" | tail -n 1)"
          [ -x "$python" ] || body="hasteward cannot start, so install it again: $python is gone"
          next="timer install" ;;
        *:) body="The timer's run ends with status $status before any job." ;;
      esac ;;
  esac
  title="$title - hasteward on $(uname -n)"
  body=$(printf '%.600s\n\n%s\n\nnext: hasteward %s %s\n' "$body" "$(last_backups)" "$next" "$flag" | cat -s)
}

mail_text() {
  sed -n 's/^#//p' "$route"
  printf 'Subject: %s\nDate: %s\nMessage-ID: <%s@%s>\n' "$title" "$(date -R)" "$(date +%s.%N)" "$(uname -n)"
  printf 'MIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n'
  printf '\n%s\n' "$body"
}

json_text() {
  text=$(printf '%s\n' "$body" | sed 's/[\\"]/\\&/g; s/$/\\n/' | tr -d '\000-\037')
  [ "$state" = well ] && type=success || type=failure
  printf '{%s, "type": "%s", "title": "%s", "message": "%s"}' \
    "$(sed -n 's/^#//p' "$route")" "$type" "$title" "$text"
}

# Curl's errors may name the address, and a redirect is no delivery.
deliver() {
  code=$(curl -q --silent --globoff --max-time 20 -o /dev/null -w '%{response_code}' -K "$route" "$@") &&
    [ "${code%??}" = 2 ]
} 2>/dev/null

send() {
  case $route in
    *.mail) mail_text | deliver --crlf -T - ;;
    *.localmail)
      mail_text | if command -v curl >/dev/null; then deliver --crlf -T -; else timeout 20 sendmail -i -t; fi ;;
    *.json) json_text | deliver -H 'Content-Type: application/json' --data-binary @- ;;
    # only a run that succeeds may say so to a monitor
    *.ping) [ "$state" = well ] || deliver --data '' ;;
  esac || {
    echo "hasteward's alarm was not delivered by ${route##*.}; it is tried again" >&2
    return 1
  }
}

state=well lasting='' observed='' title=''
[ -e broken ] && lasting=1
if [ "$2" = running ]; then any_stuck || exit; else rm observed 2>/dev/null && observed=1; fi
case $status in
  # stopped on purpose, or by a shutdown
  '' | 129 | 130 | 143 | HUP | INT | TERM) exit ;;
  # a job that fails, and a hook that refuses, are hasteward's to tell
  0 | 5 | 21)
    if [ -e killed ] && any_killed; then state=killed; else rm -f killed; fi
    [ -e jobs ] && any_stuck && state=stuck ;;
  1[3-5]? | [A-Z]*) state=killed ;;
  *) [ -n "$observed" ] && exit; state=broken ;;
esac
[ "$state" = broken ] || rm -f broken
# on a disk that takes nothing, what was told cannot be remembered: then it is told once a day
[ "$state" = well ] || touch "$state" || case $(date +%H%M) in 080[0-4]) ;; *) exit ;; esac

for route in routes/*; do
  [ -e "$route" ] || continue
  told=${route#routes/}.told
  if [ "$state" = well ]; then
    [ -e "$told-broken" ] || [ -e "$told-killed" ] || [ -e "$told-stuck" ] || continue
  elif [ -n "$(find "$told-$state" -mtime -7 2>/dev/null)" ]; then
    continue
  fi
  [ -n "$title" ] || compose || exit
  send || continue
  rm -f "$told"-*
  [ "$state" = well ] || touch "$told-$state"
done
