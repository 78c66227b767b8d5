package sql

import (
	"slices"
	"strings"
)

// This file handles the extra clauses in an ASOF JOIN condition: WITHIN VALID_TIME, FOR
// SYSTEM_TIME, TOLERANCE and MATCH_CONDITION.

// enclosingAsOfJoin returns the JOIN token of the ASOF JOIN whose condition contains token i, or
// -1.
func (s *source) enclosingAsOfJoin(toks []token, i int) int {
	depth := 0
	for i, t := range s.preceding(toks, i) {
		switch {
		case t.kind == ')':
			depth++
		case t.kind == '(':
			depth = max(depth-1, 0)
		case t.kind != tokWord || depth > 0:
		case isWord(s.text, t, "join"):
			if e := s.exts[t.start]; e.Kind == extJoin && e.Text == "asof" {
				return i
			}
			return -1
		case slices.Contains(joinTerminators, strings.ToLower(s.text[t.start:t.end])):
			return -1
		}
	}
	return -1
}

// joinTerminators are keywords that cannot occur unparenthesized in a join condition.
var joinTerminators = []string{"select", "where", "group", "order", "having", "limit", "union", "except", "intersect"}

// asOfJoinTable returns the first token of the right table of the ASOF JOIN that contains token i,
// or -1.
func (s *source) asOfJoinTable(toks []token, i int) int {
	join := s.enclosingAsOfJoin(toks, i)
	if join < 0 || toks[join+1].kind != tokWord && toks[join+1].kind != tokQuoted || s.is(toks, join+1, "lateral") {
		return -1
	}
	if s.is(toks, join+1, "only") {
		join++
	}
	return join + 1
}

// tolerance parses the TOLERANCE clause in the condition of an ASOF JOIN.
func tolerance(s *source, toks []token, i int) (int, error) {
	join := s.enclosingAsOfJoin(toks, i)
	if join < 0 || i+1 >= len(toks) || toks[i-1].kind == '.' || toks[i-1].kind == tokOp {
		return 0, nil
	}
	switch next := toks[i+1]; {
	case next.kind == tokNumber || next.kind == tokString || next.kind == tokParam || next.kind == '(' || isWord(s.text, next, "interval"):
	default:
		return 0, nil
	}
	end, at := s.operand(toks, i+1), toks[join].start
	e := s.exts[at]
	e.Tolerance = &TimePoint{}
	s.exts[at] = e
	s.points = append(s.points, pointText{toks[i+1].start, toks[end-1].end, e.Tolerance})
	s.blank(toks[i].start, toks[end-1].end)
	return end - i, nil
}

// matchCondition parses MATCH_CONDITION (inequality), which is Pinot's syntax for the inequality of
// an ASOF JOIN. The clause precedes ON.
func matchCondition(s *source, toks []token, i int) (int, error) {
	join := s.enclosingAsOfJoin(toks, i)
	if join < 0 || i+1 >= len(toks) || toks[i+1].kind != '(' {
		return 0, nil
	}
	end, at := s.closed(toks, i+1), toks[join].start
	if !s.is(toks, end, "on") {
		return 0, nil
	}
	e := s.exts[at]
	e.Match = &TimePoint{}
	s.exts[at] = e
	s.points = append(s.points, pointText{toks[i+1].start, toks[end-1].end, e.Match})
	s.blank(toks[i].start, toks[end-1].end)
	return end - i, nil
}
