// Package pool manages the resources of running leaves: helper goroutines, reusable buffers and
// memory accounting.
package pool
