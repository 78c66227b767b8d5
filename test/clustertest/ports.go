package clustertest

import "testing"

// The tests use the ports from 25000 to 30999, which is below the range of ephemeral ports. The
// first block belongs to the shared Kafka broker.
const (
	kafkaPort     = 25000
	portsPerBlock = 200 // ports per cluster; scripts/services/cluster.sh uses up to the first port + 151
	portBlocks    = 30
)

// freePortBlocks holds the first port of each unused block. A released block is reused last, so
// that a late request of a finished test does not reach the cluster of another test.
var freePortBlocks = func() chan int {
	blocks := make(chan int, portBlocks)
	for i := 1; i < portBlocks; i++ {
		blocks <- kafkaPort + i*portsPerBlock
	}
	return blocks
}()

// reservePorts returns the first of portsPerBlock ports that belong to the test until it ends.
func reservePorts(t *testing.T) int {
	base := <-freePortBlocks
	t.Cleanup(func() { freePortBlocks <- base })
	return base
}
