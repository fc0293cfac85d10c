"""Reads the peers and the end of the log from Raft's files. Pure, given the blocks.

``vault.db`` holds the applied data and the servers' configuration (protobuf), ``raft/raft.db`` the log
(MessagePack). Vault and OpenBao share both formats.
"""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Absent, Known, Reading
from hasteward_vault.evidence import EmptyStore, Illegible, Peer, RaftLog
from hasteward_vault.facts.bolt import BLOCK, Blocks, BoltError, Bucket, root
from hasteward_vault.facts.entries import varint

STORE, LOG, PEERS = "vault.db", "raft/raft.db", "raft/peers.json"
#: protobuf field numbers in ``latest_config``, in each of its servers, and in ``latest_indexes``
_SERVERS_FIELD = 2
_SUFFRAGE_FIELD, _ID_FIELD, _ADDRESS_FIELD = 1, 2, 3
_TERM_FIELD, _INDEX_FIELD = 1, 2


def read_position(store: Blocks | None, log: Blocks | None, source: str) -> Reading[RaftLog]:
    """Return what ``vault.db`` and ``raft.db`` say; None stands for a file that does not exist.

    The result is Absent if neither holds data, and Illegible if they hold something that gives no position.
    """
    try:
        store_root = _open(STORE, store)
        log_root = _open(LOG, log)
        if store_root is not None and _has_rows(store_root, b"data"):
            return Known(parse_log(store_root, log_root), source)
        if log_root is not None and _has_rows(log_root, b"logs"):
            return EmptyStore(f"{STORE} is missing or empty, but {LOG} has entries")
    except ValueError as error:
        return Illegible(str(error))
    return Absent("its volume holds no Raft data")


def _open(name: str, blocks: Blocks | None) -> Bucket | None:
    """Return the root bucket of a file; None if the file is missing or empty. BoltError if it is damaged."""
    if blocks is None or not blocks(0, 1):
        return None
    try:
        meta, bucket = root(blocks)
    except BoltError as error:
        raise BoltError(f"{name}: {error}") from error
    last_block = meta.pages * meta.page_size // BLOCK - 1
    if len(blocks(last_block, 1)) < BLOCK:
        raise BoltError(f"{name} is truncated")
    return bucket


def _has_rows(file_root: Bucket, bucket: bytes) -> bool:
    return file_root.bucket(bucket).last() is not None


def parse_log(store: Bucket, log: Bucket | None) -> RaftLog:
    """Return the peers and the end of the log, given the root buckets of ``vault.db`` and ``raft.db``.

    Raises BoltError if something that every server writes is missing.
    """
    config = store.bucket(b"config")
    config_fields = _protobuf_fields(config.get(b"latest_config") or b"")
    servers = (value for number, value in config_fields if number == _SERVERS_FIELD)
    peers = tuple(_parse_peer(server) for server in servers if isinstance(server, bytes))
    if not peers:
        raise BoltError(f"{STORE} holds no configuration that names a server")
    index_fields = _protobuf_fields(config.get(b"latest_indexes") or b"")
    applied = {number: value for number, value in index_fields if isinstance(value, int)}
    term = applied.get(_TERM_FIELD, 0)
    index = applied.get(_INDEX_FIELD, 0)
    last = log.bucket(b"logs").last() if log is not None else None
    if last is not None:
        key, entry = last
        last_index = int.from_bytes(key, "big")
        last_term = _entry_term(entry, last_index)
        # After a snapshot the log is truncated: it may be empty, or end before the applied index.
        term, index = max((term, index), (last_term, last_index))
    return RaftLog(peers, term, index)


def _parse_peer(message: bytes) -> Peer:
    """Parse the protobuf message of one server in the Raft configuration."""
    fields = dict(_protobuf_fields(message))
    is_voter = fields.get(_SUFFRAGE_FIELD, 0) == 0
    peer_id = fields.get(_ID_FIELD, b"")
    address = fields.get(_ADDRESS_FIELD, b"")
    if not isinstance(peer_id, bytes) or not isinstance(address, bytes) or not peer_id:
        raise BoltError("a server of the configuration has no name")
    return Peer(peer_id.decode(), address.decode(), voter=is_voter, leader=False)


def _protobuf_fields(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield the number and value of each field of a protobuf message: integers and byte strings only."""
    offset = 0
    while offset < len(data):
        tag, offset = _require_varint(data, offset)
        value, offset = _require_varint(data, offset)
        number = tag >> 3
        wire_type = tag & 7
        match wire_type:
            case 0:  # an integer
                yield number, value
            case 2 if offset + value <= len(data):  # a byte string, whose length is `value`
                yield number, data[offset : offset + value]
                offset += value
            case _:
                raise BoltError("a protobuf message has an unknown field type")


def _require_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Return the varint at `offset` and the offset after it. Raises BoltError if it is cut off."""
    decoded = varint(data, offset)
    if decoded is None:
        raise BoltError("a protobuf number is truncated")
    return decoded


def _entry_term(entry: bytes, index: int) -> int:
    """Return the term of an encoded Raft log entry. Raises BoltError unless the entry has this `index`."""
    import msgpack

    try:
        # Go writes binary data with the type of text, so nothing may be decoded as UTF-8.
        fields = msgpack.unpackb(entry, raw=True)
    except ValueError as error:
        raise BoltError("a log entry could not be parsed") from error
    if not isinstance(fields, dict):
        raise BoltError("a log entry could not be parsed")
    term = fields.get(b"Term")
    if fields.get(b"Index") != index or type(term) is not int or term < 0:
        raise BoltError(f"entry {index} of {LOG} could not be parsed")
    return term
