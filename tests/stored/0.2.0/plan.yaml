faults:
- kind: Bounce
  host: n1
  start:
    at: 1
  end:
    for: 2
- kind: Partition
  groups:
  - - m1
  - - m2
    - m3
  start:
    at: 2
  end:
    for: 3
- kind: Loss
  source: "*"
  target: n1
  probability: 1.0e-05
  start:
    at: 3
  end:
    for: 4
- kind: Delay
  source: n1
  target: "*"
  latency:
    kind: Uniform
    low: 0.05
    high: 0.2
  start:
    at: 4
  end:
    until: 9
- kind: ClockJump
  host: m1
  seconds: -30
  start:
    at: 5
