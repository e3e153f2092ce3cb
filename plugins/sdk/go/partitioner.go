package millstream

import (
	"fmt"
	"unsafe"
)

// AnyPartition leaves the choice of a partition to the producer.
const AnyPartition = -1

// Partitioner chooses partitions for records that are about to be produced.
type Partitioner struct {
	Descriptor
	// Partition returns a number below partitionCount, or AnyPartition. An error fails the whole call.
	Partition func(row Row, partitionCount int) (int, error)
}

var partitionRow func(row Row, partitionCount int) (int, error)

// RegisterPartitioner makes the plugin a component of the world partitioner.
func RegisterPartitioner(plugin Partitioner) {
	register("millstream-world:partitioner;", plugin.Descriptor)
	partitionRow = plugin.Partition
}

//go:wasmexport millstream:plugin/partitioning@0.1.0#partition
func partition(parameters unsafe.Pointer) unsafe.Pointer {
	beginCall()
	defer endCall()

	call := (*struct {
		topic          list
		partitionCount uint32
		offline        list
		rows           wireBatch
	})(parameters)
	rows := call.rows.lift()
	count := int(call.partitionCount)

	partitions := make([]int32, rows.count())
	for index := range partitions {
		chosen, err := partitionRow(Row{rows, index}, count)
		if err != nil {
			trap(err.Error())
		}
		if chosen < AnyPartition || chosen >= count {
			trap(fmt.Sprintf("the partitioner chose partition %d, but the topic has %d", chosen, count))
		}
		partitions[index] = int32(chosen)
	}
	return reply(lower(partitions))
}
