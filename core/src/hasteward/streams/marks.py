"""The words by which our processes are recognised in a process list."""

#: marks a stream in the process list, where later runs look for orphans
STREAM_MARK = "hasteward-stream"
#: marks a short read, or a stream of a run without a Lease; it is never treated as an orphan
READ_MARK = "hasteward-read"
