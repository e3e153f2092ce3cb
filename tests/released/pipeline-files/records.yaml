pipelines:
  screened:
    from: sales
    start: earliest
    allow: [rejected]
    steps:
      - filter: value.weight != 2
      - remove: [at, due]
      - route:
          - when: value.weight % 5 == 0
            to: every-fifth
      - lookup: { topic: products, key: value.sku, as: product }
      - set:
          name: value.product.name
          fee: math.round(value.amount * 0.015, 3)
      - explode: { items: value.tags, as: tag }
      - key: value.tag + "-" + key
      - map:
          name: value.name
          details: [value.fee, upper(value.user)]
      - wasm:
          module: route-by-text
          config: { text: Kettle }
    to: screened

  tags:
    from: sales
    guarantee: at_least_once
    steps:
      - explode: value.tags
      - map: '{"tag": value}'
    to: tags

  unique-orders:
    from: sales
    allow: [late]
    steps:
      - dedupe: { by: value.order, within: 30m }
    to: unique-orders

  unique-shops:
    from: sales
    allow: [late]
    steps:
      - dedupe: { name: by-shop, by: key, within: 40m }
    to: unique-shops

  new-users:
    from: sales
    steps:
      - key: value.user
      - wasm:
          name: first-of-user
          module: deduplicate.wasm
          config: { within_ms: 500000000000 }
    to: new-users

  module-sums:
    from: sales
    allow: [late, mixed_state]
    steps:
      - key: value.user
      - aggregate:
          window: { type: tumbling, size: 1h, grace: 10m }
          emit: final
          module: window-aggregates
          config: { aggregate: sum, value_field: amount }
    to: module-sums
