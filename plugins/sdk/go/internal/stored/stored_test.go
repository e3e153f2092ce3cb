package stored

import (
	"encoding/json"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

type point struct{ x, y int }

type Totals struct {
	Count int     `json:"count"`
	Sum   float64 `json:"sum"`
}

type sample struct {
	Number  float64
	Text    string
	Bytes   []byte
	Dynamic any
	Counts  map[int]uint64 `json:",omitempty"`
	Omitted int            `json:"-"`
	Next    *sample
	List    *[]int
	cells   map[point][2]float32
}

// Returns the first choice most often, so that many samples have at most one field that JSON would change.
func pick[T any](random *rand.Rand, choices ...T) T {
	if random.IntN(3) > 0 {
		return choices[0]
	}
	return choices[random.IntN(len(choices))]
}

func randomDynamic(random *rand.Rand, depth int) any {
	if depth == 0 {
		return pick[any](random, 1.5, nil, true, "a", random.Int(), uint8(7), float32(0.1), 2i, time.Hour, []any(nil))
	}

	inner := randomDynamic(random, depth-1)
	return pick[any](random, inner, []any{inner}, map[string]any{"a": inner}, map[any][]any{1: {inner}, "1": {}})
}

func randomSample(random *rand.Rand, depth int) *sample {
	if depth == 0 {
		return nil
	}

	return &sample{
		Number:  pick(random, random.NormFloat64(), math.Inf(1), math.Inf(-1), math.MaxFloat64),
		Text:    pick(random, "", "go:", "é\"<\x00,", "\xff"),
		Bytes:   pick[[]byte](random, nil, []byte{}, []byte{0, 255}),
		Dynamic: randomDynamic(random, 3),
		Counts:  pick(random, map[int]uint64{random.Int(): random.Uint64(), -1: 0}, nil, map[int]uint64{}),
		Omitted: pick(random, 0, 1),
		Next:    randomSample(random, random.IntN(depth)),
		List:    pick(random, &[]int{1}, nil, new([]int)),
		cells:   pick[map[point][2]float32](random, nil, map[point][2]float32{{1, 2}: {random.Float32()}, {}: {}}),
	}
}

func roundTrip[T any](t *testing.T, value T) (restored T, encoded []byte) {
	t.Helper()
	encoded, err := Encode(value)
	if err == nil {
		restored, err = Decode[T](encoded)
	}
	if err != nil {
		t.Fatalf("%+v: %v", value, err)
	}
	return restored, encoded
}

func TestRandomValuesComeBackAndAreJSONWheneverThatIsExact(t *testing.T) {
	for seed := range uint64(3000) {
		value := randomSample(rand.New(rand.NewPCG(seed, 0)), 3)
		restored, encoded := roundTrip(t, value)
		if !reflect.DeepEqual(restored, value) {
			t.Fatalf("seed %d: %s gives %+v, expected %+v", seed, encoded, restored, value)
		}

		var viaJSON *sample
		plain, err := json.Marshal(value)
		isExact := err == nil && json.Unmarshal(plain, &viaJSON) == nil && reflect.DeepEqual(viaJSON, value)
		if isExact != json.Valid(encoded) || isExact && string(encoded) != string(plain) {
			t.Fatalf("seed %d: stored %s, and JSON is %s", seed, encoded, plain)
		}

		if _, again := roundTrip(t, restored); string(again) != string(encoded) {
			t.Fatalf("seed %d: stored %s, and then %s", seed, encoded, again)
		}
	}
}

func expectForms[T any](t *testing.T, value T, stored, result string) {
	t.Helper()
	_, encoded := roundTrip(t, value)
	emitted, err := Result[T](encoded)
	if err != nil || string(encoded) != stored || string(emitted) != result {
		t.Errorf("stored %s and emitted %s (%v), expected %s and %s", encoded, emitted, err, stored, result)
	}
}

func TestStoredFormsAndResultsAreStable(t *testing.T) {
	expectForms(t, struct{ Totals }{Totals{1, 2}}, `{"count":1,"sum":2}`, `{"count":1,"sum":2}`)
	expectForms(t, big.NewInt(7), `7`, `7`)
	expectForms(t, Totals{1, math.NaN()}, `go:{"Count":1,"Sum":"NaN"}`, `{"count":1,"sum":null}`)
	expectForms(t, point{}, `go:{"x":0,"y":0}`, `{"x":0,"y":0}`)
	expectForms(t, struct{ Mean, sum int }{2, 4}, `go:{"Mean":2,"sum":4}`, `{"Mean":2}`)
	expectForms(t, struct{ sum *big.Int }{big.NewInt(7)}, `go:{"sum":[0,"7"]}`, `{"sum":7}`)
	expectForms(t, map[string]any{"a": 1}, `go:[["a",["int",1]]]`, `{"a":1}`)
	expectForms(t, map[point]bool{{1, 2}: true}, `go:[[{"x":1,"y":2},true]]`, `{"{\"x\":1,\"y\":2}":true}`)
	expectForms(t, map[float64]int{math.Inf(1): 1}, `go:[["+Inf",1]]`, `{"+Inf":1}`)
}

func TestTimesKeepTheirLocation(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}

	type stamped struct {
		time.Time
		Count int
	}
	for _, location := range []*time.Location{time.UTC, time.Local, berlin, time.FixedZone("own", 61)} {
		moment := time.Unix(1_700_000_000, 5).In(location)
		restored, encoded := roundTrip(t, stamped{moment, 3})
		if restored.Count != 3 || restored.AddDate(0, 6, 0).String() != moment.AddDate(0, 6, 0).String() {
			t.Errorf("%s gives %v", encoded, restored)
		}
	}

	if restored, encoded := roundTrip(t, map[time.Time]int{time.Unix(60, 0): 1}); restored[time.Unix(60, 0)] != 1 {
		t.Errorf("%s has lost its key", encoded)
	}
}

func TestPointersKeepTheirCommonTarget(t *testing.T) {
	shared := &Totals{Count: 1}
	restored, encoded := roundTrip(t, []*Totals{shared, shared, {Count: 1}})
	if restored[0] != restored[1] || restored[0] == restored[2] || restored[1].Count != 1 {
		t.Errorf("%s gives %v", encoded, restored)
	}
}

func TestAnOmittedFieldNeedNotBeData(t *testing.T) {
	type node struct {
		Parent *node `json:"-"`
		Child  *node `json:",omitempty"`
	}

	root := &node{}
	root.Child = &node{Parent: root}
	if restored, encoded := roundTrip(t, root); restored.Child == nil || restored.Child.Parent != nil {
		t.Errorf("%s gives %v", encoded, restored)
	}
}

func errorOf[T any](_ T, err error) error {
	return err
}

func TestErrorsNameTheField(t *testing.T) {
	cycle := &sample{}
	cycle.Next = cycle
	endless := []any{nil}
	endless[0] = endless

	for expected, err := range map[string]error{
		"accumulator.next: a func()":             errorOf(Encode(struct{ next func() }{func() {}})),
		"accumulator.Dynamic[0]: a stored.point": errorOf(Encode(sample{Dynamic: []any{point{}}})),
		"accumulator.Next: the value contains":   errorOf(Encode(cycle)),
		"accumulator[0][0]":                      errorOf(Encode(endless)),
		"accumulator[0]: a map key":              errorOf(Encode([]map[*int]int{{new(int): 1}})),
		"accumulator.x: the stored value":        errorOf(Decode[point]([]byte(`go:{"x":[1]}`))),
	} {
		if err == nil || !strings.Contains(err.Error(), expected) {
			t.Errorf("expected %q, found %v", expected, err)
		}
	}
}
