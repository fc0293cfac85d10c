"""One table of faults, with drivers that run it on fakes and on the lab."""
