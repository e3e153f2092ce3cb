deployment:
  window: { type: tumbling, size_ms: 60000, grace_ms: 5000 }
  emit: final

tests:
  - name: emits a total for each key when the window closes
    steps:
      - send:
          - { key: ann, value: { amount: 3 }, time: 10s }
          - { key: bob, value: { amount: 5 }, time: 20s }
          - { key: ann, value: { amount: 1.5 }, time: 30s }
      # The grace period keeps the first window open.
      - send:
          - { key: ann, value: { amount: 100 }, time: 64s }
          - { key: bob, value: { amount: 2 }, time: 59s }
      - send:
          - { key: ann, value: { amount: 100 }, time: 65s }
        expect:
          - { key: ann, value: { count: 2, sum: 4.5 }, headers: { window.start: 0, window.end: 60000 } }
          - { key: bob, value: { count: 2, sum: 7 } }

  - name: leaves rejected rows out of the total
    deployment:
      emit: update
      config: { field: größe }
    steps:
      - send:
          - { key: ann, value: {} }
          - { key: ann, value: { größe: 3 } }
          - { key: ann, value: { größe: three } }
          - { key: ann, value: not JSON }
          - { key: ann, value: { größe: 4 } }
        expect:
          - { value: { count: 1, sum: 3 } }
          - { value: { count: 2, sum: 7 } }
        rejected: [the field größe is not a number, the field größe is not a number, the value is not JSON]

  - name: merges the sessions that a row connects
    deployment:
      window: { type: session, gap_ms: 10000, grace_ms: 60000 }
    steps:
      - send:
          - { key: ann, value: { amount: 1 }, time: 0s }
          - { key: ann, value: { amount: 2 }, time: 18s }
          - { key: ann, value: { amount: 4 }, time: 9s }
      - send:
          - { key: bob, value: { amount: 0 }, time: 5m }
        expect:
          - { key: ann, value: { count: 3, sum: 7 } }
