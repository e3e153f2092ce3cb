topics:
  items: { partitions: 1 }
schemas:
  items-value: item.avsc
  labels-value: label.proto
pipelines:
  labels:
    from: items
    steps:
      - aggregate:
          window: { type: global }
          fields: { amount: sum(value.amount) }
      - map:
          text: upper(key)
          copies: value.amount
    to: labels
    output_subject: labels-value
