package bench

import (
	"bufio"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
)

// socialEvents generates documents shaped like the Bluesky events of JSONBench
// (https://github.com/ClickHouse/JSONBench). They have arrays, a path whose type varies
// (commit.record.subject), a rare path (commit.record.via) and unbounded keys (commit.record.ext).
type socialEvents struct {
	rng         data.Rand
	next, total int
}

const (
	firstEventMicros = 1_732_147_200_000_000
	eventsPerUser    = 10
)

var (
	eventLanguages = []string{"en", "ja", "pt", "de", "es", "fr", "ko", "nl", "it", "pl", "tr", "sv"}
	// eventCollections repeats each collection in proportion to its frequency.
	eventCollections = []string{
		"feed.like", "feed.like", "feed.like", "feed.like", "feed.like", "feed.like", "feed.like", "feed.post", "feed.post",
		"feed.repost", "graph.follow", "graph.follow", "graph.follow", "graph.follow", "graph.follow", "graph.block",
	}
)

func (g *socialEvents) user() string {
	users := g.total/eventsPerUser + 1
	id := g.rng.Below(users)
	if g.rng.Chance(4) {
		id = g.rng.Zipf(users)
	}
	return fmt.Sprintf("did:plc:%016x%08x", data.Hash(uint64(id)), uint32(data.Hash(^uint64(id))))
}

// appendNext appends one document. The events of a dataset span one day.
func (g *socialEvents) appendNext(dst []byte) []byte {
	step := int(24*time.Hour/time.Microsecond) / g.total
	at := firstEventMicros + int64(g.next*step+g.rng.Below(step))
	g.next++
	dst = fmt.Appendf(dst, `{"did":"%s","time_us":%d,`, g.user(), at)
	if g.rng.Chance(200) {
		return fmt.Appendf(dst, `"kind":"account","account":{"active":%t,"seq":%d}}`, !g.rng.Chance(5), g.next)
	}
	collection := eventCollections[g.rng.Below(len(eventCollections))]
	dst = fmt.Appendf(dst, `"kind":"commit","commit":{"rev":"%013x","collection":"app.bsky.%s","rkey":"%013x",`, at, collection, g.rng.Next()>>12)
	if g.rng.Chance(25) {
		return append(dst, `"operation":"delete"}}`...)
	}
	dst = fmt.Appendf(dst, `"operation":"create","cid":"bafyrei%016x","record":{"$type":"app.bsky.%s","createdAt":"%s",`,
		g.rng.Next(), collection, time.UnixMicro(at).UTC().Format("2006-01-02T15:04:05.000Z"))
	if g.rng.Chance(2000) {
		dst = fmt.Appendf(dst, `"via":"client%d",`, g.rng.Zipf(20))
	}
	if g.rng.Chance(500) {
		dst = fmt.Appendf(dst, `"ext":{"k%d":%d},`, g.rng.Below(g.total), g.rng.Below(100))
	}
	switch collection {
	case "feed.post":
		dst = g.appendPost(dst)
	case "feed.like", "feed.repost":
		post := data.Hash(uint64(g.rng.Zipf(g.total)))
		dst = fmt.Appendf(dst, `"subject":{"cid":"bafyrei%016x","uri":"at://%s/app.bsky.feed.post/%013x"}`, post, g.user(), post>>12)
	default:
		dst = fmt.Appendf(dst, `"subject":"%s"`, g.user())
	}
	return append(dst, "}}}"...)
}

func (g *socialEvents) appendPost(dst []byte) []byte {
	dst = fmt.Appendf(dst, `"langs":["%s"`, eventLanguages[g.rng.Zipf(len(eventLanguages))])
	for g.rng.Chance(8) {
		dst = fmt.Appendf(dst, `,"%s"`, eventLanguages[g.rng.Below(len(eventLanguages))])
	}
	if g.rng.Chance(5) {
		dst = append(dst, `],"facets":[`...)
		for range g.rng.Between(1, 3) {
			dst = fmt.Appendf(dst, `{"tag":"tag%d","start":%d},`, g.rng.Zipf(5000), g.rng.Below(300))
		}
		dst = dst[:len(dst)-1]
	}
	dst = append(dst, `],"text":"`...)
	for range g.rng.Between(2, 25) {
		dst = fmt.Appendf(dst, "%x ", data.Hash(uint64(g.rng.Zipf(50_000)))>>44)
	}
	return append(dst, '"')
}

// jsonEvents yields n documents, which the caller may retain. They depend only on n.
func jsonEvents(n int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for g := (socialEvents{total: n}); g.next < n; {
			if !yield(g.appendNext(nil)) {
				return
			}
		}
	}
}

// jsonFiles is the number of files that writeJSONFiles creates.
const jsonFiles = 4

// writeJSONFiles writes rows documents to NDJSON files in dir and returns their paths.
func writeJSONFiles(dir string, rows int) ([]string, error) {
	g := socialEvents{total: rows}
	var paths []string
	for i := range jsonFiles {
		f, err := os.Create(filepath.Join(dir, fmt.Sprintf("part-%d.ndjson", i)))
		if err != nil {
			return nil, err
		}
		w := bufio.NewWriterSize(f, 1<<20)
		for g.next < rows*(i+1)/jsonFiles && err == nil {
			_, err = w.Write(append(g.appendNext(w.AvailableBuffer()), '\n'))
		}
		if err := errors.Join(err, w.Flush(), f.Close()); err != nil {
			return nil, err
		}
		paths = append(paths, f.Name())
	}
	return paths, nil
}
