# "make etcd-raft" builds a server and tests it; "make build/etcd-raft" only builds it.
# OPTIONS go to "kactors store", as in: make etcd-raft OPTIONS="--runs 200"

GO := hashicorp-raft etcd-raft dragonboat
RUST := openraft raft-rs
ALL := $(GO) $(RUST) sofa-jraft
export CARGO_TARGET_DIR ?= $(CURDIR)/build/cargo

# The compilers know what has changed, so they are always asked.
.PHONY: $(ALL) $(ALL:%=build/%)

$(ALL): %: build/%
	kactors store $(subst -,_,$@).py $(OPTIONS)

$(GO:%=build/%): build/%:
	cd $* && CGO_ENABLED=0 go build -mod=mod -o ../$@ .

$(RUST:%=build/%): build/%:
	cd $* && cargo build
	mkdir -p build && cp $(CARGO_TARGET_DIR)/debug/$*-store $@

build/sofa-jraft:
	rm -rf $@
	cd sofa-jraft && mvn -q package
