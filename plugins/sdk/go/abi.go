package millstream

// This file implements the component model's canonical ABI for the types of millstream.wit. A Go struct with the same
// fields in the same order has the layout of a WIT record.
//
// The ABI has 32-bit pointers, which the garbage collector does not see. Memory that only they refer to is therefore
// listed in arguments or replies.

import (
	"strings"
	"unsafe"
)

// A list or a string.
type list struct {
	address, length uint32
}

// An option of a list.
type option struct {
	some bool
	list
}

// A result whose payload is up to two lists.
type result struct {
	failed        bool
	first, second list
}

type rejection struct {
	row    uint32
	reason list
}

var (
	// Memory that the host has allocated for the current call.
	arguments []unsafe.Pointer
	// Memory that the host reads after the current call has returned.
	replies []unsafe.Pointer
	// Receives the results of imports. It is not on the stack, because the stack can move while the host allocates.
	returned option
)

func init() {
	allowHostCalls(1)
}

// Tells adapter.wat whether it can call the host (1) or not (0), and returns the previous setting. The component model
// forbids such calls inside cabi_realloc, where the garbage collector reads the clock.
//
//go:wasmimport wasi_snapshot_preview1 allow_host_calls
func allowHostCalls(allow uint32) uint32

// Calls an import that returns a list. The host then enters cabi_realloc on top of the plugin's frames, so the runtime
// may grow the stack, and read the clock, before the first line of reallocate.
func allocating(call func()) {
	previous := allowHostCalls(0)
	call()
	allowHostCalls(previous)
}

//go:wasmexport cabi_realloc
func reallocate(old unsafe.Pointer, oldSize, _, size uint32) unsafe.Pointer {
	previous := allowHostCalls(0)

	// Words satisfy every alignment.
	memory := unsafe.Pointer(&make([]uint64, size/8+1)[0])
	if oldSize > 0 {
		copy(unsafe.Slice((*byte)(memory), size), unsafe.Slice((*byte)(old), oldSize))
	}
	arguments = append(arguments, memory)

	allowHostCalls(previous)
	return memory
}

// Lets the garbage collector free all but the first allocations, once no Go value refers to them.
func release(allocations []unsafe.Pointer, kept int) []unsafe.Pointer {
	clear(allocations[kept:])
	return allocations[:kept]
}

// Views a list from the host as a slice, without copying it.
func lift[T any](from list) []T {
	if from.length == 0 {
		return []T{}
	}
	return unsafe.Slice((*T)(unsafe.Add(nil, from.address)), from.length)
}

func liftText(from list) string {
	return string(lift[byte](from))
}

// Returns nil for none.
func liftOption(from option) []byte {
	if !from.some {
		return nil
	}
	return lift[byte](from.list)
}

func lower[T any](items []T) list {
	if len(items) == 0 {
		return list{}
	}
	replies = append(replies, data(items))
	return list{uint32(uintptr(data(items))), size(items)}
}

func lowerText(text string) list {
	return lower(utf8(text))
}

func reply[T any](value T) unsafe.Pointer {
	replies = append(replies, unsafe.Pointer(&value))
	return unsafe.Pointer(&value)
}

// The host traps on a string that is not UTF-8.
func utf8(text string) []byte {
	return []byte(strings.ToValidUTF8(text, "\uFFFD"))
}

func data[T any](items []T) unsafe.Pointer {
	return unsafe.Pointer(unsafe.SliceData(items))
}

func size[T any](items []T) uint32 {
	return uint32(len(items))
}

// Calls handle for each index and turns errors into rejections.
func rejecting(count int, handle func(index int) error) list {
	var rejections []rejection
	for index := range count {
		if err := handle(index); err != nil {
			rejections = append(rejections, rejection{uint32(index), lowerText(err.Error())})
		}
	}
	return lower(rejections)
}
