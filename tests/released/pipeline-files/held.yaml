topics:
  held-sales: { partitions: 2 }
pipelines:
  # An open transaction in one input partition keeps the records of the other in the repartition topic.
  held:
    from: held-sales
    steps:
      - key: value.user
      - aggregate:
          window: { type: tumbling, size: 1h, grace: 10m }
          emit: final
          fields: { amount: sum(value.amount) }
    to: held
