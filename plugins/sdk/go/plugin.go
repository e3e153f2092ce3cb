// Package millstream is the Go SDK for Millstream plugins.
//
// A plugin is a main package that calls one Register function from init. An instance serves one task and can be
// replaced between any two calls, so keep durable state in accumulators or a Store. A plugin has no files, network or
// environment, and cannot sleep. What it prints goes to its log.
//
// The package compiles only with GOOS=wasip1 and GOARCH=wasm.
package millstream

import (
	"fmt"
	"unsafe"
)

// Descriptor is the part of a plugin that all kinds have.
type Descriptor struct {
	Name string
	// The default is 0.1.0.
	Version    string
	Doc        string
	Parameters []Parameter
	// The names of a transform's stores.
	Stores []string
	// Start runs once per instance, when Config is available. An error refuses the configuration. It can be nil.
	Start func() error
}

// Parameter is one setting.
type Parameter struct {
	Name     string
	Doc      string
	Default  string
	Required bool
	// The API and the web UI do not show the value of a secret parameter.
	Secret bool
}

var (
	descriptor Descriptor
	registered string
	config     = map[string]string{}
)

// Config returns the value of a declared parameter, or its default.
func Config(name string) string {
	return config[name]
}

// The linker drops the marker of every Register function that the plugin does not call. `millstream wasm build` finds
// the remaining marker in the module and takes the WIT world from it.
func register(marker string, plugin Descriptor) {
	if registered != "" {
		panic("a plugin can register only once, but found " + registered + " and " + marker)
	}
	registered, descriptor = marker, plugin
}

// The exports of the interface lifecycle.

//go:wasmexport millstream:plugin/lifecycle@0.1.0#describe
func describe() unsafe.Pointer {
	beginCall()
	type parameter struct {
		name, doc  list
		hasDefault bool
		fallback   list
		required   bool
		secret     bool
	}
	var parameters []parameter
	for _, it := range descriptor.Parameters {
		parameters = append(parameters, parameter{
			name: lowerText(it.Name), doc: lowerText(it.Doc),
			hasDefault: it.Default != "", fallback: lowerText(it.Default), required: it.Required, secret: it.Secret,
		})
	}
	var stores []list
	for _, name := range descriptor.Stores {
		stores = append(stores, lowerText(name))
	}
	version := descriptor.Version
	if version == "" {
		version = "0.1.0"
	}
	name, doc := lowerText(descriptor.Name), lowerText(descriptor.Doc)
	return reply([7]list{name, lowerText(version), doc, lower(parameters), {}, {}, lower(stores)})
}

// The parameters are the flattened record task.
//
//go:wasmexport millstream:plugin/lifecycle@0.1.0#init
func initialize(_, _, _, _, _, _, _, _, _, _, _, _, _, _, _ uint32) unsafe.Pointer {
	beginCall()
	defer endCall()
	if err := start(); err != nil {
		return reply(result{failed: true, first: lowerText(err.Error())})
	}
	return reply(result{})
}

func start() error {
	for _, parameter := range descriptor.Parameters {
		value, found := configured(parameter.Name)
		if !found && parameter.Required {
			return fmt.Errorf("the setting %s is missing", parameter.Name)
		}
		if !found {
			value = parameter.Default
		}
		config[parameter.Name] = value
	}
	if descriptor.Start == nil {
		return nil
	}
	return descriptor.Start()
}
