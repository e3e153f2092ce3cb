package millstream

import (
	"iter"
	"slices"
	"time"
	"unsafe"
)

// Entries that Store.Scan reads with one call to the host.
const pageEntries = 256

// Store is a transform's durable key-value store. Writes are committed together with the task's position and output.
type Store struct {
	name   string
	handle uint32
}

// NewStore returns one of the descriptor's stores. It is opened on first use, so it can be a package variable.
func NewStore(name string) *Store {
	return &Store{name: name}
}

// Get returns nil if the key has no value.
func (store *Store) Get(key []byte) []byte {
	kept := len(arguments)
	allocating(func() { hostGet(store.opened(), data(key), size(key), unsafe.Pointer(&returned)) })
	value := liftOption(returned)
	arguments = release(arguments, kept)
	return value
}

// Put stores a value.
func (store *Store) Put(key, value []byte) {
	hostPut(store.opened(), data(key), size(key), data(value), size(value), false, 0)
}

// PutWithTTL stores a value that expires after a span of wall-clock time.
func (store *Store) PutWithTTL(key, value []byte, ttl time.Duration) {
	hostPut(store.opened(), data(key), size(key), data(value), size(value), true, max(ttl.Milliseconds(), 0))
}

// Add adds to a counter and returns its new value.
func (store *Store) Add(key []byte, delta int64) int64 {
	return hostAdd(store.opened(), data(key), size(key), delta)
}

// Remove removes a key.
func (store *Store) Remove(key []byte) {
	hostRemove(store.opened(), data(key), size(key))
}

// Scan yields keys and values in key order, from start up to but excluding end. A nil end means no limit.
func (store *Store) Scan(start, end []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for next := start; ; {
			entries, more := store.page(next, end)
			for _, entry := range entries {
				if !yield(entry[0], entry[1]) {
					return
				}
			}
			if !more {
				return
			}
			next = slices.Concat(entries[len(entries)-1][0], []byte{0})
		}
	}
}

func (store *Store) page(start, end []byte) (entries [][2][]byte, more bool) {
	kept, page := len(arguments), unsafe.Pointer(&returnedPage)
	allocating(func() {
		hostScan(store.opened(), data(start), size(start), end != nil, data(end), size(end), pageEntries, false, page)
	})
	for _, entry := range lift[[2]list](returnedPage.entries) {
		entries = append(entries, [2][]byte{lift[byte](entry[0]), lift[byte](entry[1])})
	}
	arguments = release(arguments, kept)
	return entries, returnedPage.more
}

var returnedPage struct {
	entries list
	more    bool
}

// The host never returns the handle 0.
func (store *Store) opened() uint32 {
	if store.handle == 0 {
		name := utf8(store.name)
		store.handle = hostOpen(data(name), size(name))
	}
	return store.handle
}

//go:wasmimport millstream:plugin/state@0.1.0 [static]store.open
func hostOpen(name unsafe.Pointer, _ uint32) uint32

//go:wasmimport millstream:plugin/state@0.1.0 [method]store.get
func hostGet(store uint32, key unsafe.Pointer, _ uint32, result unsafe.Pointer)

//go:wasmimport millstream:plugin/state@0.1.0 [method]store.put
func hostPut(store uint32, key unsafe.Pointer, _ uint32, value unsafe.Pointer, _ uint32, expires bool, ttlMs int64)

//go:wasmimport millstream:plugin/state@0.1.0 [method]store.add
func hostAdd(store uint32, key unsafe.Pointer, _ uint32, delta int64) int64

//go:wasmimport millstream:plugin/state@0.1.0 [method]store.remove
func hostRemove(store uint32, key unsafe.Pointer, _ uint32)

//go:wasmimport millstream:plugin/state@0.1.0 [method]store.scan
func hostScan(
	store uint32, start unsafe.Pointer, _ uint32, hasEnd bool, end unsafe.Pointer, _ uint32,
	limit uint32, reverse bool, result unsafe.Pointer,
)
