# Runs the commands of the README on real machines, with the action of this repository.
name: platforms
on:
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  readme:
    strategy:
      matrix:
        os: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - uses: ./
      - run: kactors run scenarios/master_loss.py --seed 7 --report report.html
      - run: kactors hunt ipv6-alone --runs 4
  docker:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: "1.27"}
      - run: docker build -t kactors .
      - run: CGO_ENABLED=0 go build -o manager docs/guides/operators/native/main.go
      - run: >-
          docker run --rm -v "$PWD:/work" --security-opt seccomp=docker/seccomp.json
          kactors verify docs/guides/operators/native/claims.py --program ./manager
