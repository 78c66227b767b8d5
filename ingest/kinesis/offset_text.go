package kinesis

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	horizonText = "TRIM_HORIZON"
	endText     = "SHARD_END"
	timeLayout  = "2006-01-02T15:04:05.000Z"
	afterMark   = "+"
	indexMark   = ":"
	allText     = "end"
	seenMark    = "@"
)

// String formats a position as a sequence number, a timestamp, TRIM_HORIZON or SHARD_END, with
// optional suffixes:
//
//   - "+" means after the record.
//   - ":n" means before user record n of an aggregate.
//   - ":end" means after an aggregate.
//   - "@time" is when the shard was last fully read.
func (p position) String() string {
	var text string
	switch p.kind {
	case atHorizon:
		text = horizonText
	case atTime:
		text = p.time().Format(timeLayout)
	case atEnd:
		text = endText
	case atRecord:
		text = p.seq.String()
	}
	switch {
	case p.sub == subAfter:
		text += afterMark
	case p.sub == subAfterAll:
		text += indexMark + allText
	case p.sub > 0:
		text += indexMark + fmt.Sprint(p.index())
	}
	if p.seen > 0 {
		text += seenMark + time.Unix(int64(p.seen), 0).UTC().Format(time.RFC3339)
	}
	return text
}

// parsePosition parses the output of position.String.
func parsePosition(text string) (position, error) {
	place, seen, hasSeen := strings.Cut(text, seenMark)
	p, err := parsePlace(place)
	if err != nil || !hasSeen {
		return p, err
	}
	t, err := time.Parse(time.RFC3339, seen)
	if err != nil || t.Unix() <= 0 || t.Unix() != int64(uint32(t.Unix())) {
		return position{}, fmt.Errorf("kinesis: invalid timestamp %q in position %q", seen, text)
	}
	p.seen = uint32(t.Unix())
	return p, nil
}

func parsePlace(text string) (position, error) {
	switch text {
	case horizonText:
		return position{}, nil
	case endText:
		return position{kind: atEnd}, nil
	}
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return timePosition(t.UnixMilli()), nil
	}
	if seq, after := strings.CutSuffix(text, afterMark); after {
		p, err := sequencePosition(seq)
		p.sub = subAfter
		return p, err
	}
	seq, index, inside := strings.Cut(text, indexMark)
	p, err := sequencePosition(seq)
	if err != nil || !inside {
		return p, err
	}
	if index == allText {
		p.sub = subAfterAll
		return p, nil
	}
	n, err := strconv.ParseUint(index, 10, 8*subBytes-1)
	if err != nil {
		return position{}, fmt.Errorf("kinesis: invalid position %q", text)
	}
	return p.within(uint32(n)), nil
}
