package bench

import (
	"context"
	"os/exec"

	"github.com/alluviumdb/alluvium/bench/burst"
)

// WithBurstEnv runs a benchmark of package burst. kafka is the address of a broker; "" starts kfake.
func WithBurstEnv(ctx context.Context, kafka string, run func(burst.Env) error) error {
	broker, stop, err := streamFor(ctx, kafka)
	if err != nil {
		return err
	}
	defer stop()
	return run(burst.Env{Kafka: broker, KafkaName: brokerName(kafka), CreateTopic: createTopic, Start: startBurstCluster})
}

func startBurstCluster(ctx context.Context, servers int, cores float64) (*burst.Cluster, error) {
	if cores == 0 {
		s, err := startStore(ctx)
		if err != nil {
			return nil, err
		}
		return &burst.Cluster{Connect: s.connect, Call: s.send, Close: s.stop, Servers: func() []*exec.Cmd { return []*exec.Cmd{s.cmd} }}, nil
	}
	f, err := startFleet(ctx, servers, cores)
	if err != nil {
		return nil, err
	}
	return &burst.Cluster{
		Connect:   f.connect,
		Call:      f.send,
		Close:     func() { f.close() },
		Servers:   func() []*exec.Cmd { return f.servers },
		AddServer: f.addServer,
	}, nil
}
