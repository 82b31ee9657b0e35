# `make run` and `make test` do all the set-up on a fresh Debian or Ubuntu machine with Python 3.14+ or micromamba.
# The Python of a new virtual environment. By default, scripts/find-python.sh chooses it.
PYTHON ?=
VENV   := .venv
BIN    := $(VENV)/bin
STAMP  := $(VENV)/.installed
DEV    := $(VENV)/.installed-dev
# Only `test` and `test-all` set it, not the environment.
RESULTS :=
# With bytecode, pytest's workers and the programs that tests start do not compile the same files again.
run_tests = PYTHONDONTWRITEBYTECODE= $(BIN)/python -m pytest --maxfail=20 --max-worker-restart=3 -rfE $(if $(RESULTS),--results=$(RESULTS)/$(1).jsonl)
# ARGS may select tests in only one of the three runs of `make test`. The summary fails if it selects none.
or_none_selected = $(and $(ARGS),$(RESULTS),|| [ $$? = 5 ])
# Simulated tests sometimes wait, so two cores get a third worker. A fourth would add work: tests poll in real time.
WORKERS ?= $(if $(filter 1 2,$(shell nproc 2>/dev/null)),3,4)
IS_ROOT := $(filter 0,$(shell id -u))
# Lab tests spend most of their time waiting for Swarm, so there are more labs than cores. Without root, all are skipped.
LABS   ?= $(if $(IS_ROOT),6,0)
MARKERS := not lab
QUICK  := $(addprefix tests/unit/backends/,state diagnosis/capture diagnosis/dns diagnosis/trace) \
          $(addprefix tests/unit/tui/,actions forms text views/details views/tables)
LAB_SUITES := tests/differential tests/walk tests/contract tests/lab tests/package
SUITES := $(LAB_SUITES) tests/hygiene tests/unit tests/tui tests/fidelity
# Rebuild the virtual environment if its Python was removed or replaced by another version.
$(shell $(BIN)/python -c 'import msgspec' 2>/dev/null || rm -f $(STAMP) $(DEV))

.NOTPARALLEL:
.PHONY: run demo quick test test-all test-remaining test-simulated test-lab mutations newest lock check lint types bench lab dist image test-dist docs screenshots clean help

help: ## list these targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## / /' | while read -r name text; do \
	  printf '%-16s' $$name; echo "$$text" | fold -sw 64 | sed '2,$$s/^/                /'; done

run: $(STAMP) ## start dnet-tui (on the demo cluster if no engine responds); pass options with ARGS="--view services"
	@$(BIN)/dnet-tui --demo-if-none $(ARGS)

demo: $(STAMP) ## start dnet-tui on the built-in demo cluster
	@$(BIN)/dnet-tui --demo $(ARGS)

quick: check ## run the linters, type checks and the unit tests that need no engine or terminal
	$(call run_tests,quick) -n 2 $(QUICK)

test: ## run the checks and all but the slow tests, and list what was skipped; ARGS="-k NAME" or ARGS=FILE selects tests
	@rm -rf build/test-results/last
	@$(MAKE) --no-print-directory test-remaining RESULTS=build/test-results/last

test-all: ## install what the tests need, build the packages, and run every test that has not yet passed on this source (needs root)
	sh tests/lab/packages.sh all
	@$(MAKE) --silent $(DEV)
	@id=$$(sh scripts/source-id.sh "$$($(BIN)/python -V)" $(ARGS)) && \
	  $(MAKE) --no-print-directory dist/.source-$$id && \
	  DNET_LAB=require DNET_SLOW=1 $(MAKE) --no-print-directory test-remaining RESULTS=build/test-results/$$id

# Runs the tests that the folder RESULTS does not list as passed, and sums up.
# Lab tests that will only be skipped need no run of their own.
test-remaining:
	@$(MAKE) --no-print-directory --keep-going test-simulated $(if $(IS_ROOT)$(filter require,$(DNET_LAB)),test-lab,MARKERS=); status=$$?; \
	  [ ! -d $(RESULTS) ] || $(BIN)/python -m tests.summary $(RESULTS)/*.jsonl || status=1; \
	  [ -e $(RESULTS)/simulated.jsonl ] || echo "The simulated tests did not start: see the error of a check or of pytest above."; exit $$status

test-simulated: check ## run the linters, type checks and the tests that need no real Swarm
	$(call run_tests,simulated) -n $(WORKERS) --dist worksteal -m "$(MARKERS)" -o testpaths="$(SUITES)" $(ARGS) $(or_none_selected)

test-lab: $(DEV) ## run the tests on real Swarms, one per worker (needs root); ARGS="--shuffle 7" changes their order
	$(call run_tests,lab) -n $(LABS) --dist loadgroup --no-loadscope-reorder -m "lab and not alone" -o testpaths="$(LAB_SUITES)" $(ARGS) $(or_none_selected); status=$$?; \
	  $(call run_tests,alone) -m alone -o testpaths=tests/walk $(ARGS) $(if $(ARGS),|| [ $$? = 5 ]) && exit $$status
	@[ -n "$(IS_ROOT)" ] || echo "The lab needs root, so none of its tests ran."

mutations: $(DEV) ## disable each early exit of the procedures that handle data, and expect a test to fail
	$(BIN)/python -m tests.mutations $(ARGS)

newest: $(STAMP) ## run the tests with the newest dependency versions that pyproject.toml allows, instead of the locked ones
	@$(BIN)/python -m venv --clear .venv-newest
	@.venv-newest/bin/python -m pip install --quiet --upgrade 'pip>=25.1'
	@.venv-newest/bin/python -m pip install --quiet --upgrade --upgrade-strategy eager -e . --group dev
	.venv-newest/bin/python -m pytest $(ARGS)

lock: $(STAMP) ## regenerate requirements*.txt with the newest versions that pyproject.toml allows, with hashes
	@sh scripts/lock.sh $(BIN)/python

check: lint types ## run the linters and type checks

lint: $(DEV)
	$(BIN)/python -m ruff check .
	$(BIN)/python -m ruff format --check .
	$(BIN)/python -c 'from importlinter.cli import lint_imports_command; lint_imports_command()'

types: $(DEV)
	$(BIN)/python -m mypy

bench: $(DEV) ## run the benchmarks: start-up time, CPU, memory, key latency, bytes written, requests
	@$(BIN)/python -m compileall -q backends tui
	$(BIN)/python -m tests.bench $(ARGS)

lab: $(DEV) ## start a real three-node Swarm on this machine and run dnet-tui on its manager (needs root and Linux)
	$(BIN)/python -m tests.lab run

dist: $(DEV) ## build the wheel, sdist, self-contained tarball and .deb in dist/ (Debian or Ubuntu; needs micromamba and binutils)
	@bash scripts/package/dist.sh $(BIN)/python

image: dist ## build the container image with Docker, and save it in dist/ for `docker load`
	docker build -t dnet-tui $(ARGS) dist
	cd dist && file=dnet-tui-image-$$(uname -m).tar && docker save dnet-tui >$$file && gzip $$file && sha256sum $$file.gz >>SHA256SUMS

test-dist: dist ## test the tarball, .deb and image on minimal Debian root filesystems and in the lab (needs root)
	DNET_LAB=require DNET_SLOW=1 $(BIN)/python -m pytest tests/package $(ARGS)

docs: $(STAMP) ## regenerate docs/reference/ from the declarations
	$(BIN)/python -m scripts.reference

screenshots: $(DEV) ## regenerate screenshots/ by running dnet-tui on the demo cluster, and in the lab (needs root) for the tutorial
	$(BIN)/python -m screenshots.make
	$(BIN)/python -m screenshots.record
	DNET_SCREENSHOTS=1 $(BIN)/python -m pytest tests/walk/test_tutorial_walk.py

clean: ## remove dist/, the virtual environments and caches
	rm -rf build dist $(VENV) .venv-* .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache

# Marks the source that dist/ was built from. Each build empties that folder.
dist/.source-%:
	@$(MAKE) --no-print-directory dist
	@touch $@

$(STAMP): requirements.txt .python-version scripts/venv.sh
	@sh scripts/venv.sh "$(PYTHON)" $(VENV) requirements.txt
	@touch $@

$(DEV): $(STAMP) requirements-dev.txt
	@sh scripts/venv.sh "$(PYTHON)" $(VENV) requirements-dev.txt
	@touch $@
