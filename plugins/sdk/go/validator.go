package millstream

import "unsafe"

// Validator rejects invalid records.
type Validator struct {
	Descriptor
	// Validate returns the reason for rejecting a row.
	Validate func(topic string, row Row) error
}

var validateRow func(topic string, row Row) error

// RegisterValidator makes the plugin a component of the world validator.
func RegisterValidator(plugin Validator) {
	register("millstream-world:validator;", plugin.Descriptor)
	validateRow = plugin.Validate
}

//go:wasmexport millstream:plugin/validation@0.1.0#validate
func validate(parameters unsafe.Pointer) unsafe.Pointer {
	beginCall()
	defer endCall()
	call := (*struct {
		topic list
		rows  wireBatch
	})(parameters)
	topic, rows := liftText(call.topic), call.rows.lift()
	return reply(rejecting(rows.count(), func(index int) error { return validateRow(topic, Row{rows, index}) }))
}
