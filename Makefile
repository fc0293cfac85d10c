# The verbs of this checkout. `make` alone lists them; each prepares what it needs first (tools/setup).
SHELL := /bin/sh
.SHELLFLAGS := -eu -c
.DEFAULT_GOAL := help
export PATH := $(CURDIR)/.venv/bin:$(CURDIR)/.tools/bin:$(PATH)
# Where it is set (containers often do), every process compiles every module again: twice the time of a command.
unexport PYTHONDONTWRITEBYTECODE

# Groups, not single tests, are handed to the workers (tests/support/worker_groups.py). Much of a
# test on real servers is waiting, so there are more workers than cores.
WORKERS ?= 4
ENGINE ?= cnpg
DEMO_ARGS ?=
SHARD ?= $(shell cat .ci/shard)
PYTEST_ARGS ?=
# xdist hangs when it replaces a worker that has died.
PYTEST = pytest -n $(WORKERS) --dist loadfile --no-loadscope-reorder --max-worker-restart=0
TRACING = $(if $(filter 1,$(COVERAGE)),--cov --cov-report=)
BENCH_ARGS ?=
ALL_ARGS ?=
SOURCES := core/src $(wildcard plugins/*/src engines/*/src) console/src tests/lab/src $(wildcard tests/downstream/*/src) \
	core/whole.py
PYTHON := core plugins engines console docs/conf.py tests tools $(wildcard bench)
SCRIPTS := $(filter-out %.py %__pycache__ tools/manual,$(wildcard tools/*))
CI_SCRIPTS := $(filter-out .ci/shard,$(wildcard .ci/*))

.PHONY: help setup demo test test-always test-shard test-long test-all costs lint type docs bench fmt release clean

help:  ## this list
	@echo "hasteward: make VERB"
	@sed -n 's/^\([a-z-]*\):.*  ## \(.*\)/  \1|\2/p' $(MAKEFILE_LIST) | while IFS='|' read -r verb what; do \
	  printf '  %-12s %s\n' "$$verb" "$$what"; done

setup:  ## install all that any verb needs: Debian packages, restic, .venv (says what; a no-op when all is there)
	@tools/setup

setup-%:
	@tools/setup $*

demo: setup-demo-$(ENGINE)  ## a database on this machine: triage, backup, damage, restore (ENGINE=cnpg, galera, vault, standalone, console)
	@hasteward lab demo --engine $(ENGINE) $(DEMO_ARGS)

test: setup-test  ## the cheapest tests, and a backup and restore of each engine; about five minutes
	@$(PYTEST) --part=quick $(TRACING) $(PYTEST_ARGS)

test-always: setup  ## the other cheap tests, and a repair of each engine (`make test test-always COVERAGE=1` checks coverage)
	@$(PYTEST) --part=always $(TRACING) --cov-append $(PYTEST_ARGS)
ifeq ($(COVERAGE),1)
	@gates=$$(python tests/support/contracts.py); echo "$$gates" | xargs -L 1 coverage report --precision=1 --fail-under=99.5
endif

test-shard: setup  ## the shard of the dear tests that CI runs now (SHARD=n runs another)
	@$(PYTEST) --part=$(SHARD) $(PYTEST_ARGS)

test-long: setup  ## the weekly sweep: kills, faults, walks, mutants, the lab itself (SEED=n repeats a sample, SWEEP=all takes all)
	@SEED=$${SEED:-$$(date +%s)} $(PYTEST) -m long --durations=20 $(PYTEST_ARGS)

test-all: setup  ## all of the above, the demos and the installations; takes hours, and goes on where it was interrupted
	@PYTHONPATH=tests/support exec python -m whole_run $(ALL_ARGS)

# pytest's status 5 means that no test is new.
costs: setup  ## time the new tests, and update tests/costs.tsv (PYTEST_ARGS=PATH or PYTEST_ARGS=--part=3 times those again)
	@run=$$(mktemp); trap 'rm "$$run"' EXIT; status=0; \
	  $(PYTEST) -m "not long" --stopwatch="$$run" $(or $(PYTEST_ARGS),--part=new) || status=$$?; \
	  python tests/support/record_costs.py "$$run"; [ $$status = 5 ] || exit $$status

lint: setup-lint  ## style, imports between the rooms, ShellCheck on the tools
	@ruff check $(PYTHON)
	@ruff format --check $(PYTHON)
	@lint-imports --no-cache --config import-contracts.toml
	@for script in $(SCRIPTS); do sh -n "$$script"; done; for script in $(CI_SCRIPTS); do bash -n "$$script"; done
	@shellcheck $(SCRIPTS) $(CI_SCRIPTS)

type: setup-type  ## mypy, strict
	@mypy $(SOURCES)

docs: setup-docs  ## the manual as a site in dist/manual; fails on a broken link, a page that is not listed, a missing docstring
	@tools/docs --check
	@rm -rf dist/manual
	@sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir docs --doctree-dir .make/doctrees . dist/manual
	@echo "open dist/manual/index.html"

bench: setup  ## time every feature against the plain tools, on a quiet machine; takes hours (BENCH_ARGS=--help)
	@python bench/run.py $(BENCH_ARGS)

fmt: setup-lint  ## put every file into its one form, with the safe fixes
	@ruff format $(PYTHON)
	@ruff check --fix $(PYTHON)

release: setup  ## wheels, image, chart and install.yaml in dist/release, signed (KEY=a GnuPG key, IMAGE=its name)
	@tools/release "$(KEY)" "$(IMAGE)"

clean:  ## remove everything that was made here, .venv and .tools too
	rm -rf .venv .tools .make .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis .coverage* dist
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
