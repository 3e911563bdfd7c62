# The verbs of this repository. CI (.ci/run) runs the commands of test-long, check and sim.
.DEFAULT_GOAL := help
.PHONY: help build test test-long check sim fuzz bench release fmt

export SEEDS FIRST TIME FUZZTIME

help: ## say what there is
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' $(MAKEFILE_LIST)

build: ## build ./miruvor, static, without cgo
	CGO_ENABLED=0 go build -trimpath -tags grpcnotrace -ldflags='-s -w' -o miruvor .

test: ## the quick tests
	go test ./...

# The slowest packages come first, so that the others run beside them.
test-long: ## all tests, at full size
	LONG_TESTS=1 go test -timeout 30m ./internal/testing/nodetest ./sim ./internal/node ./...

check: ## formatting, vet, staticcheck, go fix, tidy, vulnerabilities, race tests
	tools/lint
	tools/race

sim: ## simulate whole clusters: SEEDS=300 FIRST=1, or TIME=30s
	tools/sim

fuzz: ## every fuzz target for a while: FUZZTIME=20s
	tools/fuzz

bench: ## all benchmarks
	go test -run '^$$' -bench . -benchmem ./...

release: ## archives, packages, images and the Helm chart, in dist/: SYSTEMS=linux/amd64 for one
	cd tools && go run ./release -root .. -out ../dist $(if $(SYSTEMS),-systems '$(SYSTEMS)')

fmt: ## format the source with gofumpt
	go tool -modfile=tools/go.mod gofumpt -w .
