# Bidding statistics: the bids, bidders and auctions of each day, in all and in three bands of prices.
pipelines:
  q15:
    from: bids
    time: value.ts
    steps:
      - set:
          day: formatTime(timestamp, "%Y-%m-%d")
          band: 'value.price < 10000 ? "low" : value.price < 1000000 ? "middle" : "high"'
      - key: value.day
      - aggregate:
          window: { type: global }
          fields:
            day: key
            bids: count()
            low_bids: count(value.band == "low")
            middle_bids: count(value.band == "middle")
            high_bids: count(value.band == "high")
            bidders: count_distinct(value.bidder, "exact")
            low_bidders: 'count_distinct(value.band == "low" ? value.bidder : null, "exact")'
            middle_bidders: 'count_distinct(value.band == "middle" ? value.bidder : null, "exact")'
            high_bidders: 'count_distinct(value.band == "high" ? value.bidder : null, "exact")'
            auctions: count_distinct(value.auction, "exact")
            low_auctions: 'count_distinct(value.band == "low" ? value.auction : null, "exact")'
            middle_auctions: 'count_distinct(value.band == "middle" ? value.auction : null, "exact")'
            high_auctions: 'count_distinct(value.band == "high" ? value.auction : null, "exact")'
    to: q15
