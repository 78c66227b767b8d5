package kafka

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/internal/safego"
)

// idleFetchBytes limits the size of the records that the idleWatcher fetches for a partition. The
// partition's reader then fetches the rest with its own client.
const idleFetchBytes = 256 << 10

// idleWatcher waits for records on many idle partitions with one long poll per broker.
//
// The watcher neither retries nor decodes, and never waits for a reader. Any response other than
// "no new records" ends the partition's watch, and the reader handles it with its own client. A
// failing topic or a stalled consumer therefore cannot delay the others.
type idleWatcher struct {
	client    *kgo.Client
	committed bool

	mu sync.Mutex
	// watches is keyed by broker ID. A key exists exactly while a goroutine polls that broker.
	watches map[int32][]*watch
}

// watch is a reader's request for the next records of a partition.
type watch struct {
	topic        topicKey
	partition    int32
	leader       partitionLeader
	offset       int64
	maxBytes     int32
	lastResponse *atomic.Pointer[time.Time]

	// Both contexts serve as signals. ended is canceled when the idleWatcher or the reader stops
	// watching the partition. answered is canceled at the broker's first response, or together with
	// ended.
	ended, answered context.Context
	end, answer     context.CancelFunc
	// records holds what the broker returned for the partition's new offsets, if any. It is set
	// before the ended context is canceled.
	records atomic.Pointer[kmsg.FetchResponseTopicPartition]
}

// topicKey identifies a topic. Fetch uses the name up to version 12 and the ID from version 13.
type topicKey struct {
	name string
	id   [16]byte
}

type partitionKey struct {
	topic     string
	partition int32
}

func newIdleWatcher(client *kgo.Client, committed bool) *idleWatcher {
	return &idleWatcher{client: client, committed: committed, watches: map[int32][]*watch{}}
}

// add starts watching w's partition for new records, beginning with the next fetch request to the
// broker that leads the partition.
func (iw *idleWatcher) add(w *watch) {
	w.ended, w.end = context.WithCancel(context.Background())
	w.answered, w.answer = context.WithCancel(w.ended)
	iw.mu.Lock()
	defer iw.mu.Unlock()
	others, polling := iw.watches[w.leader.broker]
	iw.watches[w.leader.broker] = append(others, w)
	if !polling {
		safego.Daemon(nil, func() { iw.run(w.leader.broker) })
	}
}

// run polls a broker until it has no watches. Closing the client ends all watches.
func (iw *idleWatcher) run(broker int32) {
	for watches := iw.active(broker); len(watches) > 0; watches = iw.active(broker) {
		if err := safego.Call(func() error { return iw.poll(broker, watches) }); err != nil {
			for _, w := range watches {
				w.end()
			}
		}
	}
}

// active drops the ended watches of a broker and returns the others, oldest first.
func (iw *idleWatcher) active(broker int32) []*watch {
	iw.mu.Lock()
	defer iw.mu.Unlock()
	watches := slices.DeleteFunc(iw.watches[broker], func(w *watch) bool { return w.ended.Err() != nil })
	if iw.watches[broker] = watches; len(watches) == 0 {
		delete(iw.watches, broker)
	}
	return watches
}

// poll sends one fetch request and passes the response to the watches.
func (iw *idleWatcher) poll(broker int32, watches []*watch) error {
	req := iw.buildRequest(watches)
	sent := time.Now()
	resp, err := req.RequestWith(context.Background(), iw.client.Broker(int(broker)))
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		return nil // throttled; the Kafka client delays the next request by itself
	}
	// Backdate a slow response, because any time beyond fetchMaxWait was spent in transit.
	at := sent.Add(min(time.Since(sent), fetchMaxWait))
	topics := make(map[topicKey][]kmsg.FetchResponseTopicPartition, len(resp.Topics))
	complete := resp.ThrottleMillis == 0
	for _, t := range resp.Topics {
		topics[topicKey{t.Topic, t.TopicID}] = t.Partitions
		complete = complete && !slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 })
	}
	for _, w := range watches {
		partitions, ok := topics[topicKey{id: w.topic.id}]
		if !ok {
			partitions = topics[topicKey{name: w.topic.name}]
		}
		i := slices.IndexFunc(partitions, func(p kmsg.FetchResponseTopicPartition) bool { return p.Partition == w.partition })
		if i < 0 || w.ended.Err() != nil {
			w.end()
			continue
		}
		iw.deliver(w, &partitions[i], &at, complete)
	}
	return nil
}

// buildRequest returns a sessionless fetch request. A request can name a partition only once, so
// buildRequest ends each watch that disagrees with an older one about the topic ID or the offset.
func (iw *idleWatcher) buildRequest(watches []*watch) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, -1
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, defaultFetchBytes, int32(fetchMaxWait.Milliseconds())
	if iw.committed {
		req.IsolationLevel = 1
	}
	topics, offsets := make(map[string]int, len(watches)), make(map[partitionKey]int64, len(watches))
	for _, w := range watches {
		i, ok := topics[w.topic.name]
		if !ok {
			i = len(req.Topics)
			topics[w.topic.name] = i
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: w.topic.name, TopicID: w.topic.id})
		}
		t, key := &req.Topics[i], partitionKey{w.topic.name, w.partition}
		switch offset, requested := offsets[key]; {
		case t.TopicID != w.topic.id || requested && offset != w.offset:
			w.end()
		case !requested:
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = w.partition, w.leader.epoch, w.offset, w.maxBytes
			t.Partitions, offsets[key] = append(t.Partitions, p), w.offset
		}
	}
	return req
}

// deliver handles one partition of a fetch response. Unless the partition is still idle, it ends
// the watch w, which hands the partition and any received records back to the reader. complete is true
// if neither a quota nor the records of other partitions can have kept records out of the response.
func (iw *idleWatcher) deliver(w *watch, p *kmsg.FetchResponseTopicPartition, at *time.Time, complete bool) {
	end := p.HighWatermark
	if iw.committed && p.LastStableOffset >= 0 {
		end = p.LastStableOffset
	}
	switch {
	case p.ErrorCode == 0 && (len(p.RecordBatches) > 0 || complete && end > w.offset && p.PreferredReadReplica < 0):
		// Copy the partition's data, so that readers share no memory and a stalled reader does not
		// retain the whole response.
		own := *p
		own.RecordBatches, own.AbortedTransactions = slices.Clone(p.RecordBatches), slices.Clone(p.AbortedTransactions)
		w.records.Store(&own)
		w.end()
	case p.ErrorCode != 0 || end > w.offset || p.PreferredReadReplica >= 0:
		w.end()
	default:
		w.lastResponse.Store(at)
		w.answer()
	}
}
