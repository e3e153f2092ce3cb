# No state, and all functions. One airport is deleted from the table, so its flights become dead letters.
pipelines:
  labels:
    from: flights
    time: parseTime(value.date, "%Y/%m/%d %H:%M")
    steps:
      - filter: value.distance >= 150 && !value.destination.startsWith("T")
      - route:
          - when: value.delay > 120
            to: labels-very-late
          - when: value.delay > 60
            to: labels-late
      - explode:
          items: '[value.origin, value.destination]'
          as: code
      - lookup: { topic: airports, key: value.code, as: airport }
      - map:
          code: value.code
          source: [headers.source, partition]
          name: value.airport.name.trim().replace("Intl", "International")
          texts:
            - '[value.airport.city, value.airport.state].join("/")'
            - value.airport.city.split(" ")[0].upper()
            - value.code.lowerAscii() + value.airport.city.upperAscii()
            - value.date.substring(value.date.indexOf(" ") + 1)
            - value.date.substring(0, value.date.lastIndexOf("/"))
            - value.?gate.orValue("none")
          patterns:
            - regex.extract(value.airport.name, "-([A-Za-z]+)")
            - regex.replace(value.airport.city.lower(), "[^a-z]+", "-")
            - regex.extractAll(value.date, "[0-9]+").map(it, int(it)).filter(it, it > 2000)
          checks:
            - value.airport.name.contains("County")
            - value.code.endsWith("X")
            - value.code.matches("^[A-M]")
            - has(value.gate) || value.?gate.hasValue()
            - '[value.origin, value.destination].exists(it, it in ["ORD", "DFW"])'
            - '[value.origin, value.destination].all(it, it < "M")'
            - '[value.origin, value.destination].exists_one(it, it < "M")'
            - bool("true") && type(value.code) == string
          kilometers: math.round(value.distance * 1.609344, 1)
          hours: value.delay / 60
          numbers:
            - math.floor(value.airport.latitude)
            - math.ceil(value.airport.longitude)
            - math.abs(value.delay)
            - double("0.1") * value.distance
            - uint(value.distance)
            - size(bytes(value.airport.city))
          left: timestamp(timestamp_ms, "ms") + duration(string(value.delay) + "m")
          local: formatTime(timestamp, "%a %d %b %H:%M", "America/New_York")
          calendar:
            - unixTime(timestamp)
            - unixTime(parseTime(value.date, "%Y/%m/%d %H:%M", "Asia/Tokyo"), "ms")
            - timestamp.getFullYear()
            - timestamp.getMonth()
            - timestamp.getDate()
            - timestamp.getDayOfMonth()
            - timestamp.getDayOfWeek()
            - timestamp.getDayOfYear()
            - timestamp.getHours("Europe/London")
            - timestamp.getMinutes()
            - (timestamp + duration("1.5s")).getSeconds()
            - (timestamp + duration("1.5s")).getMilliseconds()
          encoded:
            - base64.encode(json.encode([value.origin, value.delay]))
            - json.decode(base64.decode(base64.encode(json.encode(value)))).airport.city
            - sha256(key + value.date)
      - key: value.code
      - wasm:
          module: route-by-text
          config: { text: International }
    to: labels
