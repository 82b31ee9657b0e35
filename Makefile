# `make run` and `make test` do all the set-up on a fresh Debian or Ubuntu machine with Python 3.11+.
PYTHON ?= python3
VENV   := .venv
BIN    := $(VENV)/bin
STAMP  := $(VENV)/.installed
DEV    := $(VENV)/.installed-dev
# An environment whose Python is gone or was replaced by another version is made anew.
$(shell $(BIN)/python -c 'import msgspec' 2>/dev/null || rm -f $(STAMP) $(DEV))

.PHONY: run demo test newest lock check lint types bench lab dist image test-dist screenshots clean help

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 14

run: $(STAMP) ## start dnet-tui (the demo cluster where no engine answers); ARGS="--view services" passes options
	@$(BIN)/dnet-tui --demo-if-none $(ARGS)

demo: $(STAMP) ## start dnet-tui on the built-in demo cluster
	@$(BIN)/dnet-tui --demo $(ARGS)

test: check ## all tests, types and contracts; DNET_LAB=require makes the real Swarm a must
	$(BIN)/python -m pytest -n 2 tests/hygiene tests/unit tests/tui
	$(BIN)/python -m pytest -n 2 --dist loadfile tests/lab tests/differential tests/contract tests/walk

newest: ## the tests with the newest versions that pyproject.toml admits, instead of the locked ones
	@$(PYTHON) -m venv --clear .venv-newest
	@.venv-newest/bin/python -m pip install --quiet --upgrade 'pip>=25.1'
	@.venv-newest/bin/python -m pip install --quiet --upgrade --upgrade-strategy eager -e . --group dev
	.venv-newest/bin/python -m pytest $(ARGS)

lock: $(STAMP) ## write requirements*.txt anew: the newest versions that pyproject.toml admits, with hashes
	@sh scripts/lock.sh $(BIN)/python

check: lint types

lint: $(DEV)
	$(BIN)/python -m ruff check .
	$(BIN)/python -m ruff format --check .
	$(BIN)/python -c 'from importlinter.cli import lint_imports_command; lint_imports_command()'

types: $(DEV)
	$(BIN)/python -m mypy

bench: $(DEV) ## measure: start-up, CPU, memory, key to repaint, bytes written, requests
	@$(BIN)/python -m compileall -q backends tui
	$(BIN)/python -m tests.bench $(ARGS)

lab: $(DEV) ## a real three-node Swarm on this machine with dnet-tui in its manager (root, Linux)
	$(BIN)/python -m tests.lab run

dist: $(DEV) ## build dist/: wheel, sdist, the self-contained tarball and the .deb (Debian or Ubuntu; root or sudo once)
	@bash scripts/package/dist.sh $(BIN)/python

image: dist ## build the container image with Docker, and save it in dist/ for `docker load`
	docker build -t dnet-tui $(ARGS) dist
	cd dist && file=dnet-tui-image-$$(uname -m).tar && docker save dnet-tui >$$file && gzip $$file && sha256sum $$file.gz >>SHA256SUMS

test-dist: dist ## try tarball, .deb and image on bare Debian roots and in the lab (root)
	DNET_LAB=require $(BIN)/python -m pytest tests/package $(ARGS)

screenshots: $(DEV) ## make screenshots/ anew from the real app on the demo cluster
	$(BIN)/python -m screenshots.make

clean: ## remove the environment and caches
	rm -rf dist $(VENV) .venv-newest .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache

$(STAMP): requirements.txt scripts/venv.sh
	@sh scripts/venv.sh $(PYTHON) $(VENV) requirements.txt
	@touch $@

$(DEV): $(STAMP) requirements-dev.txt
	@sh scripts/venv.sh $(PYTHON) $(VENV) requirements-dev.txt
	@touch $@
