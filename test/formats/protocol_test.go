package formats

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/bucket"
	"github.com/alluviumdb/alluvium/ingest/kafka"
	"github.com/alluviumdb/alluvium/ingest/kinesis"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
	"github.com/alluviumdb/alluvium/query/plan/fragcodec"
)

// The protocol may only grow. Field names count too, because an export of the cluster state is JSON.
func TestFrozenProtocol(t *testing.T) {
	current := describeProtocol()
	frozen.Write(t, "protocol", func(t *testing.T, f frozen.Fixture) {
		f.WriteFile(t, "protocol.txt", []byte(strings.Join(current, "\n")))
	})
	frozen.Read(t, "protocol", func(t *testing.T, f frozen.Fixture) {
		for line := range strings.SplitSeq(string(f.ReadFile(t, "protocol.txt")), "\n") {
			if !slices.Contains(current, line) {
				t.Errorf("changed or removed: %s", line)
			}
		}
	})
}

// describeProtocol returns a line for each version, field, enum value and method.
func describeProtocol() (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	// A process rejects requests with higher versions, so raising either one breaks rolling upgrades.
	add("protocol version %d", api.ProtocolVersion)
	add("fragment version %d", fragcodec.FragmentVersion)
	var addTypes func(protoreflect.MessageDescriptors, protoreflect.EnumDescriptors)
	addTypes = func(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
		for _, enum := range elements(enums) {
			for _, v := range elements(enum.Values()) {
				add("%s = %d", v.FullName(), v.Number())
			}
		}
		for _, m := range elements(messages) {
			for _, f := range elements(m.Fields()) {
				typ := f.Kind().String()
				if f.Message() != nil {
					typ = string(f.Message().Name())
				}
				add("%s = %d: %s %s", f.FullName(), f.Number(), f.Cardinality(), typ)
			}
			addTypes(m.Messages(), m.Enums())
		}
	}
	pkg := (&pb.Command{}).ProtoReflect().Descriptor().ParentFile().Package()
	protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(file protoreflect.FileDescriptor) bool {
		addTypes(file.Messages(), file.Enums())
		for _, service := range elements(file.Services()) {
			for _, m := range elements(service.Methods()) {
				add("%s(%s) %s, streams: %t %t", m.FullName(), m.Input().Name(), m.Output().Name(), m.IsStreamingClient(), m.IsStreamingServer())
			}
		}
		return true
	})
	slices.Sort(lines)
	return lines
}

func elements[T any](list interface {
	Len() int
	Get(int) T
}) (all []T) {
	for i := range list.Len() {
		all = append(all, list.Get(i))
	}
	return all
}

// The frozen clusters read a fake stream, so they hold no offsets of the real sources.
func TestFrozenOffsets(t *testing.T) {
	sources := map[string]ingest.Source{"kafka": &kafka.Source{}, "kinesis": &kinesis.Source{}, "s3": &bucket.Source{}}
	type offset struct {
		Source, Text string
		Stored       []byte
	}
	frozen.Write(t, "offsets", func(t *testing.T, f frozen.Fixture) {
		const sequence = "49123456789123456789123456789123456789123456789123456789"
		var offsets []offset
		for source, texts := range map[string][]string{
			"kafka":   {"0", "1234567890123"},
			"kinesis": {"TRIM_HORIZON", "SHARD_END", "2010-01-01T00:00:00Z", sequence, sequence + ":3", sequence + "+@2010-01-01T00:00:00Z"},
			"s3":      {"300:2:70000"},
		} {
			for _, text := range texts {
				stored, err := sources[source].ParseOffset(text)
				frozen.Must(t, err)
				offsets = append(offsets, offset{source, text, []byte(stored)})
			}
		}
		f.WriteJSON(t, "offsets.json", offsets)
	})
	frozen.Read(t, "offsets", func(t *testing.T, f frozen.Fixture) {
		var offsets []offset
		f.ReadJSON(t, "offsets.json", &offsets)
		for _, o := range offsets {
			// Offsets are compared as bytes, so a new offset must have the same encoding.
			if got, err := sources[o.Source].ParseOffset(o.Text); err != nil || string(got) != string(o.Stored) {
				t.Errorf("%s offset %s is %x, want %x (%v)", o.Source, o.Text, got, o.Stored, err)
			}
		}
	})
}
