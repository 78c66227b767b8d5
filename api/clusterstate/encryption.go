package clusterstate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Encrypts reports whether any controller has a cluster key. known is false until a controller has
// registered.
func Encrypts(all iter.Seq[*pb.Instance]) (encrypts, known bool) {
	for i := range all {
		if i.Role == pb.Role_ROLE_CONTROLLER && !i.Removed {
			encrypts, known = encrypts || i.ClusterKey != "", true
		}
	}
	return encrypts, known
}

// CheckEncrypts fails if an instance and its cluster disagree on whether to encrypt.
func CheckEncrypts(cluster bool, id string, instance bool) error {
	switch {
	case cluster && !instance:
		return fmt.Errorf("the cluster is encrypted, but %s was started without --cluster-key", id)
	case instance && !cluster:
		return fmt.Errorf("%s was started with --cluster-key, but the cluster is not encrypted; set --cluster-key on the controllers first", id)
	}
	return nil
}

// ClusterKey returns the default encryption key of tables, or "" if the cluster does not encrypt.
// If instances disagree, as during a key rotation, it returns the newest instance's key and an
// error.
func ClusterKey(all iter.Seq[*pb.Instance]) (key string, err error) {
	var writers []*pb.Instance
	for i := range all {
		if !i.Removed && i.Role != pb.Role_ROLE_BROKER {
			writers = append(writers, i)
		}
	}
	if len(writers) == 0 {
		return "", nil
	}
	last := slices.MaxFunc(writers, func(a, b *pb.Instance) int {
		return cmp.Or(cmp.Compare(a.JoinedMicros, b.JoinedMicros), cmp.Compare(a.Id, b.Id))
	})
	for _, i := range writers {
		if i.ClusterKey != last.ClusterKey {
			return last.ClusterKey,
				fmt.Errorf("%s uses cluster key %q but %s uses %q: restart %s with key %q, or remove it from the cluster",
					last.Id, last.ClusterKey, i.Id, i.ClusterKey, i.Id, last.ClusterKey)
		}
	}
	return last.ClusterKey, nil
}

// S3Key prefixes the names of KMS keys used for S3 server-side encryption.
const S3Key = "sse-kms:"

// KeyUse describes a table's use of one encryption key.
type KeyUse struct {
	// Key names the encryption key. In a cluster that uses encryption, the entry with an empty Key
	// counts the table's unencrypted segments.
	Key string
	// Current is true if new segments use the key.
	Current bool
	// Segments and Bytes are the number and size of the durable segments that use the key and are
	// either visible or staged (not yet visible). Retired counts the segments that use the key but
	// are retained only for snapshot reads.
	Segments, Bytes, Retired uint64
	// Newest is the most recently committed of the segments counted in the Segments field, or nil.
	Newest *pb.Segment
}

// KeyUses returns the keys of a table and its segments, by name.
func KeyUses(e schema.Encryption, clusterKey string, segments iter.Seq[*pb.Segment]) []KeyUse {
	var uses []KeyUse
	of := func(key string) *KeyUse {
		i := slices.IndexFunc(uses, func(u KeyUse) bool { return u.Key == key })
		if i < 0 {
			i, uses = len(uses), append(uses, KeyUse{Key: key})
		}
		return &uses[i]
	}
	if key := cmp.Or(e.Key, clusterKey); key != "" {
		of(key).Current = true
	}
	var newest *pb.Segment // the newest segment that uses S3 server-side encryption
	for seg := range segments {
		if seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || seg.Uri == "" {
			continue
		}
		if seg.EncryptedBy != "" || clusterKey != "" {
			of(seg.EncryptedBy).add(seg)
		}
		if seg.KmsKey != "" {
			of(S3Key + seg.KmsKey).add(seg)
			newest = later(newest, seg)
		}
	}
	switch i := slices.IndexFunc(uses, func(u KeyUse) bool { return strings.HasPrefix(u.Key, S3Key) && strings.HasSuffix(u.Key, e.KMSKey) }); {
	case e.SSE != "aws:kms":
	case !NamesKMSKey(e) && newest != nil:
		// The config names a KMS alias or relies on S3's default key. Only S3 can resolve either to
		// a key ARN, so assume that new segments get the same KMS key as the newest segment.
		of(S3Key + newest.KmsKey).Current = true
	case i >= 0:
		uses[i].Current = true
	default:
		of(S3Key + cmp.Or(e.KMSKey, "alias/aws/s3")).Current = true
	}
	slices.SortFunc(uses, func(a, b KeyUse) int { return cmp.Compare(a.Key, b.Key) })
	return uses
}

// NamesKMSKey reports whether e names a KMS key by ID or ARN. An alias cannot be matched with the
// ARNs in segments.
func NamesKMSKey(e schema.Encryption) bool {
	return e.KMSKey != "" && !strings.Contains(e.KMSKey, "alias/")
}

func (u *KeyUse) add(seg *pb.Segment) {
	if seg.RetiredMicros != 0 {
		u.Retired++
		return
	}
	u.Segments, u.Bytes, u.Newest = u.Segments+1, u.Bytes+seg.Bytes, later(u.Newest, seg)
}

func later(a, b *pb.Segment) *pb.Segment {
	if a == nil || b.CommittedMicros > a.CommittedMicros {
		return b
	}
	return a
}

// Encryption returns the encryption settings of a table config, or zero if it has none or is
// invalid. It skips the full parse if there are none.
func Encryption(config []byte) schema.Encryption {
	var parts struct {
		Encryption json.RawMessage `json:"encryptionConfig"`
	}
	if json.Unmarshal(config, &parts) != nil || parts.Encryption == nil {
		return schema.Encryption{}
	}
	cfg, _, _, _, err := pinotconf.ParsePinotTable(config)
	if err != nil {
		return schema.Encryption{}
	}
	return cfg.Encryption
}
