// Package pool manages the resources of the leaf executor (query/exec): helper goroutines, reusable
// buffers and memory accounting.
//
// A leaf is the part of a query plan that a server executes on its segments. Its workers are the
// calling goroutine and any number of helpers. Each running helper holds a token of a semaphore
// that all leaves share.
package pool
