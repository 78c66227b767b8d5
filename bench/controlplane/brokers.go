package controlplane

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// fewTenant is the broker tenant that serves only one table in ten.
const fewTenant = "few"

// brokerTenant returns the broker tenant of table i.
func brokerTenant(i int) string {
	if i%10 == 0 {
		return fewTenant
	}
	return schema.DefaultTenant
}

// BrokerMemory is the memory usage of a broker that serves one tenant.
type BrokerMemory struct {
	Tenant   string
	Tables   int
	Resident uint64 // resident set size in bytes
}

// brokers starts a broker for each tenant in turn, and measures its memory once it has loaded the
// cluster state and is ready.
func (b *controllersBench) brokers(ctx context.Context) ([]BrokerMemory, error) {
	out := []BrokerMemory{{Tenant: fewTenant}, {Tenant: schema.DefaultTenant}}
	for i := range b.o.Tables {
		for k := range out {
			if out[k].Tenant == brokerTenant(i) {
				out[k].Tables++
			}
		}
	}
	if b.o.Program == "" {
		return nil, nil // a broker's memory can be measured only if it runs in its own process
	}
	for k := range out {
		var err error
		// Give each broker its own port. A broker on the same address would count as the same
		// instance and keep the previous broker's tenant tag.
		if out[k].Resident, err = b.brokerOf(ctx, out[k].Tenant, 10*k+5); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (b *controllersBench) brokerOf(ctx context.Context, tenant string, port int) (uint64, error) {
	at := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", b.o.Port+n) }
	cmd := exec.Command(b.o.Program, "broker", "--controllers", b.members[0].grpc, "--broker-addr", at(port),
		"--pg-addr", at(port+1), "--tags", tenant+"_BROKER", "--log-level", "warn")
	cmd.Env = append(os.Environ(), "ALLUVIUM_CLUSTER_SECRET="+ClusterSecret)
	cmd.Stderr = b.log
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	defer cmd.Wait() // the error would only say that the process was killed
	defer cmd.Process.Kill()
	if err := b.until(ctx, "GET", at(port), "/health/readiness", ""); err != nil {
		return 0, fmt.Errorf("the broker of tenant %s did not become ready: %w", tenant, err)
	}
	return residentOf(cmd.Process.Pid), nil
}
