package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
	"github.com/alluviumdb/alluvium/server/instance"
)

// FindEnds returns where each stream of cfg ends now, if cfg starts at "largest". On an error, it returns the ends
// that it has found until then. Only Kafka needs them: Kinesis and S3 assign timestamps themselves, so the time of
// the table's creation identifies its start.
func FindEnds(ctx context.Context, open OpenSource, cfg *schema.StreamConfig) (ends []*pb.StreamEnd, _ error) {
	if start, err := ParseStart(cfg); err != nil || start.Kind != ingest.StartLatest || cfg.Kind != "kafka" {
		return nil, err
	}
	for _, one := range cfg.WithTransactionTopic().All() {
		end, err := findEnd(ctx, open, *one)
		if err != nil {
			return ends, fmt.Errorf("could not find the end of topic %s: %w", one.Topic, err)
		}
		ends = append(ends, end)
	}
	return ends, nil
}

// maxEndLookups limits the partitions whose ends are requested at a time.
const maxEndLookups = 32

// findEnd opens only the first stream of cfg, because a listing of several fails if any of them is missing.
func findEnd(ctx context.Context, open OpenSource, cfg schema.StreamConfig) (*pb.StreamEnd, error) {
	cfg.Others, cfg.Commits.TransactionTopic = nil, ""
	src, _, err := open(ctx, &cfg, nil)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	end := &pb.StreamEnd{Fingerprint: fingerprintOf(&cfg), Offsets: map[uint32]string{}}
	parts, err := src.Partitions(ctx)
	if errors.Is(err, ingest.ErrNoStream) {
		return end, nil
	} else if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var lookups safego.Group
	lookups.SetLimit(maxEndLookups)
	for _, p := range parts {
		end.Stream = p.Stream
		lookups.Start(func() error {
			offset, err := src.Resolve(ctx, p.ID, ingest.Start{Kind: ingest.StartLatest})
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			end.Offsets[p.ID] = src.FormatOffset(offset)
			return nil
		})
	}
	return end, lookups.Wait()
}

// startAfterEnd returns the start of the records that partition p has received since ends were found. It returns
// false if none of them is the end of p's stream.
func startAfterEnd(ends []*pb.StreamEnd, cfg *schema.StreamConfig, p ingest.Partition) (ingest.Start, bool) {
	number := p.ID
	if all := cfg.WithTransactionTopic().All(); len(all) > 1 {
		cfg, number = all[p.ID/schema.TopicPartitions], p.ID%schema.TopicPartitions
	}
	fingerprint, found := fingerprintOf(cfg), false
	for _, end := range ends {
		// The stream's ID identifies it even after its connection settings were altered.
		sameStream := end.Stream == p.Stream && (p.Stream != "" || end.Fingerprint == fingerprint)
		if offset, existed := end.Offsets[number]; sameStream && existed {
			return ingest.Start{Kind: ingest.StartExplicit, Offset: offset}, true
		}
		found = found || sameStream || end.Fingerprint == fingerprint
	}
	return ingest.Start{Kind: ingest.StartEarliest}, found // the partition or the whole stream is newer than the table
}

// trackEnds returns the known ends of the table's streams. If a listing has found that the table's only stream is
// missing, it records that in the cluster state, because the first partitions may be registered after a restart or by
// another server. A failed listing does not say which of several streams is missing.
func (s *Stream) trackEnds(ctx context.Context, src *Conn, missing bool) []*pb.StreamEnd {
	def, cfg := src.def, src.def.Config.Stream
	if cfg == nil { // the table has only SQL writes
		return nil
	}
	ends := s.env.View.State().Tables[def.ID].StreamEnds()
	if src.wasMissing = src.wasMissing || missing; !src.wasMissing || len(cfg.WithTransactionTopic().Others) > 0 {
		return ends
	}
	fingerprint := fingerprintOf(cfg)
	ends, changed := clusterstate.WithMissingStream(ends, fingerprint)
	if missing && changed {
		ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
		defer cancel()
		if _, err := s.env.Controller.ProposePartitions(ctx, &pb.ProposePartitionsRequest{
			ProtocolVersion: api.ProtocolVersion, InstanceId: s.env.Instance.Id, TableId: def.ID,
			TimeMicros: time.Now().UnixMicro(), MissingStream: fingerprint,
		}); err != nil { // the next listing retries
			s.env.Log.Warn("could not record that the stream does not exist", "table", def.Name, "err", err)
		}
	}
	return ends
}

// fingerprintOf hashes the settings that locate the first stream of cfg, without their secrets.
func fingerprintOf(cfg *schema.StreamConfig) uint64 {
	properties, secrets := maps.Clone(cfg.Properties), redact.SecretValues(cfg.Properties)
	maps.DeleteFunc(properties, func(_, value string) bool { return slices.Contains(secrets, value) })
	return xxhash.Sum64(fmt.Appendf(nil, "%q %q %q", cfg.Kind, cfg.Topic, properties))
}
