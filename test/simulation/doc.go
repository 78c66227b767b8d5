// Package simulation tests a whole cluster in one process and in virtual time: three controllers,
// two brokers, three servers and a minion, wired by node as in production. The network, the
// streams, the deep store and the disks of servers are in memory. The Raft logs and scratch files are
// in a temporary directory, because their code uses the operating system directly. Every write to the
// Raft log still passes node.Platform.DiskFault, which can make it slow or hang, and a power loss can
// tear it.
//
// Package workload supplies the clients, the checkers and the schedule of faults. A seed determines
// everything, including the interleaving of goroutines; DESIGN.md explains how. CONTRIBUTING.md
// describes the flags.
//
// The virtual clock stands still while a goroutine waits for a sync.Mutex. Code that holds a mutex
// across a network call therefore hangs the simulation, which then logs all stacks.
package simulation
