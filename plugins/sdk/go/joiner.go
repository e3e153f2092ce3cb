package millstream

import "unsafe"

// Joiner turns the rows that the host has matched into results.
type Joiner struct {
	Descriptor
	// Join writes any number of rows for one match. In a left or outer join, one side can be nil. An error rejects the
	// match.
	Join func(left, right *Row, output *Output) error
}

var joinRows func(left, right *batch, matches [][2]uint32) list

// RegisterJoiner makes the plugin a component of the world joiner.
func RegisterJoiner(plugin Joiner) {
	register("millstream-world:joiner;", plugin.Descriptor)
	joinRows = func(left, right *batch, matches [][2]uint32) list {
		return writing(len(matches), func(index int, output *Output) error {
			return plugin.Join(side(left, matches[index][0]), side(right, matches[index][1]), output)
		})
	}
}

func side(rows *batch, index uint32) *Row {
	if index == null {
		return nil
	}
	return &Row{rows, int(index)}
}

//go:wasmexport millstream:plugin/joining@0.1.0#join
func join(parameters unsafe.Pointer) unsafe.Pointer {
	beginCall()
	defer endCall()
	call := (*struct {
		left, right wireBatch
		matches     list
	})(parameters)
	pairs := lift[[2]uint32](list{call.matches.address, call.matches.length / 2})
	return reply(result{first: joinRows(call.left.lift(), call.right.lift(), pairs)})
}
