# Local item suggestion: who sells in category 10 from Oregon, Idaho or California?
# A join of tables has no time limit, and also finds a seller who appears after the auction.
pipelines:
  q3:
    from: auctions
    steps:
      - table: {}
      - filter: value.category == 10
      - join: { topic: persons, on: value.seller, as: person }
      - filter: value.person.state in ["OR", "ID", "CA"]
      - map:
          name: value.person.name
          city: value.person.city
          state: value.person.state
          auction: value.id
    to: q3
