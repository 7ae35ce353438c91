# `make demo` and `make test` work on a fresh machine, because they set up everything themselves.
#
# They create a virtual environment in .venv and install this clone there (editable). This builds the
# Rust engine if `cargo` is installed. Without it, everything runs on the reference evaluator.

# .python-version names 3.14, because Ray has no build for 3.15. Everything else also runs on 3.15.
WANTED := python$(shell cat .python-version)
PYTHON ?= $(shell $(WANTED) -c '' 2>/dev/null && echo $(WANTED) || echo python3)
NEWEST ?= python3.15
# For two tools with environments of their own: Bytewax has no build for 3.14, and dbt is held at 1.10.
OLD_PYTHON ?= /usr/bin/python3
BIN := .venv/bin
# When one of these files changes, the next command installs the clone again.
MADE_FROM := pyproject.toml setup.py $(shell find runtime/engine -name target -prune -o \
	\( -name '*.rs' -o -name 'Cargo.*' \) -print)

# Many tests wait for processes. So one more than there are cores run at once.
AT_ONCE = $(shell $(BIN)/python -c 'import os; print(min(os.cpu_count() + 1, 8))')
PYTEST = -m pytest -n $(AT_ONCE) --dist worksteal

# A quick selection that uses every dependency, and all that depends on the version of Python.
SELECTION := --tier quick tests/releases/test_formats.py tests/runtime/node/replica/test_python_versions.py \
	tests/language/test_messages.py tests/analysis/sql/test_verdicts.py \
	tests/readers/test_pydatalog.py tests/runtime/node/replica/test_code_digests.py \
	tests/runtime/network/test_certificates.py tests/runtime/network/test_framing.py \
	tests/runtime/client/test_future_wakeup.py tests/runtime/network/test_native_tls.py \
	tests/runtime/client/service/test_fast_path_calls.py \
	tests/runtime/network/test_native_tls.py::test_both_libraries_accept_the_same_chains
DEPENDENCIES = $(BIN)/python -c 'import tomllib; \
	print(*tomllib.load(open("pyproject.toml", "rb"))["project"]["dependencies"], sep="\n")'

# Fetches what the pom.xml of a target lists, into a folder beside the target.
JARS = mvn --quiet --batch-mode --file $< -DoutputDirectory=$(CURDIR)/$@.new \
	org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies

# Wheels are linked against this version of glibc by zig, so they also run on old systems.
GLIBC := 2.17
RELEASED := build/release

.PHONY: demo test test-all test-slow test-hosted test-ray test-servers test-kubernetes campaign quick \
	campaign-missing costs lowest newest bench check site release clean help

help:
	@echo "make demo    a lattice, an inserted log and commit, and a shop in a cut network: 3 minutes with its set-up"
	@echo "make test    test every part of the product: under 5 minutes on two cores; IN=tests/programs narrows it"
	@echo "make test-all    also the pages, the site, packaging and all releases: 50 to 60 minutes"
	@echo "make test-slow   only what test-all adds"
	@echo "make test-hosted the tests on Ray, under gunicorn and Celery, with Kafka, and in network namespaces"
	@echo "make test-kubernetes   the guide on a real Kubernetes; needs root, Debian 12 and micromamba"
	@echo "make campaign MINUTES=30          the long runs: several hours; the next run goes on"
	@echo "make campaign-missing             the long runs that have not passed since the last release"
	@echo "make costs   run what test-all runs, and list the tests that take the most processor time"
	@echo "make lowest  run a selection of tests with the lowest versions of all dependencies"
	@echo "make newest NEWEST=python3.15     run that selection with another Python"
	@echo "make bench   measure every figure in docs/reference/benchmarks.md"
	@echo "make check   check formatting, lint and types, as CI does"
	@echo "make site    build the site in build/site: documentation, book and playground (needs npm)"
	@echo "make release build and check wheels, which install without Rust (needs rustup)"
	@echo "make clean   remove everything that these commands have created"

demo: .venv/for-demo
	$(BIN)/bloomish demo programs
	@echo
	$(BIN)/bloomish demo shop

test quick: .venv/for-test
	$(BIN)/python $(PYTEST) --tier quick $(IN)

test-all: TIERS = --tier quick --tier slow
test-slow: TIERS = --tier slow

test-all test-slow: .venv/for-test
	$(BIN)/python $(PYTEST) $(TIERS) $(IN)

costs: .venv/for-test
	@mkdir -p build && rm -f build/costs.jsonl
	status=0; $(BIN)/python $(PYTEST) --costs=build/costs.jsonl $(IN) || status=$$?; \
		$(BIN)/python -m tests.costs build/costs.jsonl && exit $$status

# The hosts are beside .venv, so that no other test depends on whether they are there.
build/hosts: | $(BIN)/python
	$(BIN)/python -m pip install --quiet --target $@.new ray gunicorn celery && mv $@.new $@

# The jars of a Kafka broker. This needs Maven, and the broker needs Java.
build/kafka: tests/runtime/operate/pipes/pom.xml
	rm -rf $@ $@.new
	$(JARS) && mv $@.new $@

# The jars of Debezium and Kafka Connect, which only a campaign runs.
build/debezium: tests/runtime/operate/pipes/debezium/pom.xml
	rm -rf $@ $@.new
	$(JARS) && mv $@.new $@

HOSTED = PYTHONPATH=$(CURDIR)/build/hosts $(BIN)/python -m pytest --tier hosted

test-hosted: test-ray test-servers

# Ray's machines fail under load, so nothing may run beside these tests.
test-ray: .venv/for-test build/hosts
	$(HOSTED) tests/runtime/operate/cluster/test_ray.py

test-servers: .venv/for-test build/hosts build/kafka
	$(HOSTED) tests/runtime/client/test_forks.py \
		tests/operations/test_hosts.py tests/operations/test_sites_guide.py \
		tests/runtime/operate/pipes/test_kafka.py \
		tests/runtime/operate/pipes/test_kafka_source.py \
		tests/runtime/operate/pipes/test_sink_servers.py

build/kubernetes/complete: pyproject.toml tests/kubernetes/cluster.sh | .venv/for-test
	rm -rf $(@D)
	tests/kubernetes/cluster.sh fetch $(@D) $(BIN)/python

test-kubernetes: .venv/for-test build/kubernetes/complete
	$(BIN)/python -m tests.campaign --capture no tests/kubernetes

campaign: .venv/for-test build/dbt/bin/dbt build/kafka build/debezium
	DBT=$(CURDIR)/build/dbt/bin/dbt $(BIN)/python -m tests.campaign $(MINUTES:%=--minutes %) \
		-n $(AT_ONCE) --maxschedchunk 1 --ignore tests/kubernetes

campaign-missing: .venv/for-test
	$(BIN)/python -m tests.campaign --missing

# dbt pins many of our dependencies, so it has an environment of its own. Later versions download a
# binary from outside the package index.
build/dbt/bin/dbt:
	$(OLD_PYTHON) -m venv build/dbt
	build/dbt/bin/python -m pip install --quiet dbt-duckdb 'dbt-core<1.11'

build/lowest: pyproject.toml | $(BIN)/python
	rm -rf $@
	$(BIN)/python -m pip install --quiet --no-warn-conflicts --target $@ \
		$$($(DEPENDENCIES) | sed 's/>=/==/')

lowest: .venv/for-test build/lowest
	PYTHONPATH=$(CURDIR)/build/lowest $(BIN)/python $(PYTEST) $(SELECTION)

# The engine that .venv has built serves every Python.
newest: .venv/for-test
	$(NEWEST) -m venv --clear build/newest
	build/newest/bin/python -m pip install --quiet --no-compile \
		$$($(DEPENDENCIES)) pytest pytest-timeout pytest-xdist hypothesis duckdb
	PYTHONPATH=$(CURDIR) build/newest/bin/python $(PYTEST) $(SELECTION)

# Bytewax and Pathway pin many of our dependencies, too.
build/stream-peers:
	$(OLD_PYTHON) -m venv $@
	$@/bin/python -m pip install --quiet 'bytewax==0.21.*' 'pathway==0.33.*' \
		'opentelemetry-sdk<1.39' || { rm -rf $@; exit 1; }

# Releases 0.7.0 to 0.10.0, each with an optimised engine of its own.
build/released: COMMIT := a1085a38
build/released-0.8.0: COMMIT := 78deb7d6
build/released-0.9.0: COMMIT := 27b28356
build/released-0.10.0: COMMIT := adde1533
build/released build/released-0.8.0 build/released-0.9.0 build/released-0.10.0:
	mkdir -p $@
	git archive $(COMMIT) | tar -x -C $@ && $(MAKE) -C $@ PYTHON=$(PYTHON) .venv/for-comparison \
		|| { rm -rf $@; exit 1; }

build/flink: benchmarks/peers/flink/pom.xml benchmarks/peers/flink/Job.java
	rm -rf $@ $@.new
	$(JARS)
	javac -proc:none -cp '$@.new/*' -d $@.new benchmarks/peers/flink/Job.java && mv $@.new $@

bench: .venv/for-bench build/stream-peers build/released build/released-0.8.0 \
		build/released-0.9.0 build/released-0.10.0 build/flink build/kafka
	$(BIN)/python -m benchmarks

check: .venv/for-check
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy -p bloomish -p website.playing

site: .venv/for-site
	@NO_MKDOCS_2_WARNING=1 $(BIN)/python -m mkdocs build --quiet --config-file website/mkdocs.yml
	@echo "To read it: $(BIN)/python -m http.server --directory build/site"

release: .venv/for-release
	rm -rf dist build/lib* $(RELEASED)
	rustup target add x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu
	$(BIN)/python -m build --quiet --no-isolation --sdist
	for machine in x86_64 aarch64; do \
		PATH="$(PWD)/$(BIN):$$PATH" GLIBC=$(GLIBC) CARGO=$(PWD)/runtime/engine/cargo-zig \
		CARGO_BUILD_TARGET=$$machine-unknown-linux-gnu \
		$(BIN)/python -m build --quiet --no-isolation --wheel \
			--config-setting=--build-option=--plat-name=manylinux_$(subst .,_,$(GLIBC))_$$machine \
		|| exit 1; \
	done
	$(BIN)/twine check --strict dist/*
	for wheel in dist/*.whl; do $(BIN)/auditwheel show $$wheel || exit 1; done
	# Run the documentation in an environment that has the wheel, what some pages ask for, and no Rust.
	$(PYTHON) -m venv $(RELEASED)
	PATH=/usr/bin:/bin $(RELEASED)/bin/python -m pip install --quiet \
		dist/*_$$(uname -m).whl pytest fastapi uvicorn pysyncobj pyjwt
	PATH=/usr/bin:/bin BLOOMISH_PYTHON=$(RELEASED)/bin/python \
		$(BIN)/python -m pytest -n logical tests/test_docs.py
	@echo "The wheels and the source archive are in dist/."

$(BIN)/python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 14))' || { \
		echo "bloomish needs Python 3.14 or later; this is $$($(PYTHON) --version)." \
		"Choose another one: make PYTHON=python3.14 ..."; exit 1; }
	@$(PYTHON) -m venv .venv || { rm -rf .venv; \
		echo "cannot create a virtual environment; install the module venv of $(PYTHON)"; exit 1; }

BUILD_NOTE = the first build of the engine takes about five minutes
.venv/for-demo: BUILD_NOTE = about two minutes, with an unoptimised engine; make test builds the fast one
.venv/for-demo: export SETUPTOOLS_RUST_CARGO_PROFILE = demo
.venv/for-demo: EXTRAS =
.venv/for-test: EXTRAS = [test]
.venv/for-bench: EXTRAS = [test,bench]
.venv/for-site: EXTRAS = [site]
.venv/for-check: EXTRAS = [test,bench,dev]
.venv/for-release: EXTRAS = [test,release]
# Tests import a fraction of their libraries, and compile that when they are collected.
.venv/for-test .venv/for-check: PIP_OPTIONS = --no-compile
.venv/for-%: $(MADE_FROM) | $(BIN)/python
	@echo "setting up .venv ($(BUILD_NOTE))"
	@# This mode puts the clone on the path. Type checkers cannot follow the default, an import hook.
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check --editable '.$(EXTRAS)' \
		--config-settings editable_mode=compat $(PIP_OPTIONS)
	@# pip compiles what it copies, but not a clone. Without this, each process may do it again.
	@$(BIN)/python -m compileall -q -j 0 bloomish analysis runtime programs
	@# pytest rewrites each file of tests. Without this, each worker does that at the same time.
	@! test -x $(BIN)/pytest || PYTHONDONTWRITEBYTECODE= \
		$(BIN)/python -m pytest --collect-only >/dev/null || true
	@$(BIN)/python -c 'import bloomish._engine' 2>/dev/null || { \
		echo "****************************************************************"; \
		echo "The Rust engine was not built: cargo is missing, or cannot reach its registry."; \
		echo "Everything runs on the reference evaluator, which is correct but slow."; \
		echo "To try again: rm -r .venv"; \
		echo "****************************************************************"; }
	@touch $@ .venv/for-demo $(if $(findstring test,$(EXTRAS)),.venv/for-test)

clean:
	rm -rf .venv build dist *.egg-info runtime/engine/target bloomish/_engine*.so
	rm -rf .pytest_cache .mypy_cache .ruff_cache .hypothesis .benchmarks
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
