package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Cluster settings that begin so are rules about statements: the rest of the name
// names the rule.
const (
	BlockPrefix = "alluvium.query.block."
	LanePrefix  = "alluvium.query.lane."
)

// Statement is what a rule knows of a statement.
type Statement struct {
	User, Application, Text string
	// Shape returns the text without its constants, as system.query_stats has it.
	// It is called only if a rule asks.
	Shape func() string
	// Rows estimates how many rows are looked at. It is called only if a lane asks.
	Rows func() int64
}

// Rule says which statements it is about, and for a lane how many of them may run
// and wait at once on each broker. It is written as terms with semicolons between,
// all of which must hold:
//
//	user=bob; application=Grafana*; text=*from big_table*; rows=1000000
//	user=bob; shape=SELECT a FROM t WHERE b = ?
//
// A star stands for any characters, except in a shape; case and the kind of spaces do
// not matter. A shape is taken as it is, up to the end of the rule.
type Rule struct {
	Name        string
	Written     string
	user        string
	application string
	text        string
	shape       string
	// rows is the least estimate of a statement that belongs to a lane.
	rows int64
	// Slots and Queue are those of a lane.
	Slots, Queue int
}

// defaultQueue is how many statements may wait for a lane that does not say.
const defaultQueue = 100

// ParseRule reads the value of a setting; key is its name.
func ParseRule(key, value string) (*Rule, error) {
	name, lane := strings.CutPrefix(key, LanePrefix)
	if !lane {
		name = strings.TrimPrefix(key, BlockPrefix)
	}
	r := &Rule{Name: name, Written: value, Queue: defaultQueue}
	for rest := value; rest != ""; {
		var term string
		if term, rest = cutTerm(rest); term == "" {
			continue
		}
		if err := r.term(term, lane); err != nil {
			return nil, err
		}
	}
	switch {
	case name == "":
		return nil, fmt.Errorf("the rule has no name: use a setting name of the form %s", key+"NAME")
	case r.user+r.application+r.text+r.shape == "" && r.rows == 0:
		return nil, fmt.Errorf("must specify user, application, text or shape (for example, 'user=bob; text=*from big*'); got %q", value)
	case lane && r.Slots == 0:
		return nil, fmt.Errorf("must specify the number of concurrent statements, such as slots=2")
	}
	return r, nil
}

// cutTerm returns the first term of a rule and what follows it.
func cutTerm(s string) (term, rest string) {
	s = strings.TrimSpace(s)
	if key, _, _ := strings.Cut(s, "="); strings.TrimSpace(key) == "shape" {
		return s, ""
	}
	term, rest, _ = strings.Cut(s, ";")
	return strings.TrimSpace(term), rest
}

func (r *Rule) term(term string, lane bool) error {
	key, v, ok := strings.Cut(term, "=")
	v = strings.TrimSpace(v)
	if !ok || v == "" {
		return fmt.Errorf("%q is not a name=value pair", term)
	}
	switch key = strings.TrimSpace(key); {
	case key == "user":
		r.user = plain(v)
	case key == "application":
		r.application = plain(v)
	case key == "text":
		r.text = plain(v)
	case key == "shape":
		r.shape = plainShape(v)
	case lane && (key == "slots" || key == "queue" || key == "rows"):
		return r.number(key, v)
	default:
		return fmt.Errorf("unknown key %q: use user, application, text or shape; a workload queue also accepts rows, slots and queue", key)
	}
	return nil
}

// number sets a number of a lane.
func (r *Rule) number(key, v string) error {
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 || n == 0 && key != "queue" {
		return fmt.Errorf("%s must be a positive number, not %q", key, v)
	}
	switch key {
	case "slots":
		r.Slots = n
	case "queue":
		r.Queue = n
	case "rows":
		r.rows = int64(n)
	}
	return nil
}

// Matches tells that the rule is about a statement.
func (r *Rule) Matches(s Statement) bool {
	return like(plain(s.User), r.user) && like(plain(s.Application), r.application) &&
		(r.text == "" || like(plain(s.Text), r.text)) &&
		(r.shape == "" || s.Shape != nil && plainShape(s.Shape()) == r.shape) &&
		(r.rows == 0 || s.Rows != nil && s.Rows() >= r.rows)
}

// plainShape is a shape in lower case with single spaces and without the semicolon
// that some clients send at the end.
func plainShape(s string) string { return strings.TrimRight(plain(s), "; ") }

// plain is a text in lower case with single spaces.
func plain(s string) string { return strings.Join(strings.Fields(strings.ToLower(s)), " ") }

// like matches a pattern in which a star stands for any characters; an empty one
// matches all.
func like(s, pattern string) bool {
	if pattern == "" {
		return true
	}
	parts := strings.Split(pattern, "*")
	if len(parts) == 1 {
		return s == pattern
	}
	rest, ok := strings.CutPrefix(s, parts[0])
	if !ok {
		return false
	}
	last := len(parts) - 1
	for _, p := range parts[1:last] {
		i := strings.Index(rest, p)
		if i < 0 {
			return false
		}
		rest = rest[i+len(p):]
	}
	return strings.HasSuffix(rest, parts[last])
}

// Rules are those of a cluster, in the order of their names.
type Rules struct {
	Blocks, Lanes []*Rule
	Quotas        []*Quota
}

// None tells that no statement is blocked or has a lane.
func (r *Rules) None() bool { return r == nil || len(r.Blocks)+len(r.Lanes) == 0 }

// ParseRules reads the rules among cluster settings. Those that a newer controller
// took and this process does not understand are left out.
func ParseRules(settings map[string]string) *Rules {
	out := &Rules{}
	for k, v := range settings {
		if strings.HasPrefix(k, QuotaPrefix) {
			if q, err := ParseQuota(k, v); err == nil {
				out.Quotas = append(out.Quotas, q)
			}
		}
		block, lane := strings.HasPrefix(k, BlockPrefix), strings.HasPrefix(k, LanePrefix)
		if !block && !lane {
			continue
		}
		r, err := ParseRule(k, v)
		switch {
		case err != nil:
		case block:
			out.Blocks = append(out.Blocks, r)
		default:
			out.Lanes = append(out.Lanes, r)
		}
	}
	byName := func(a, b *Rule) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(out.Blocks, byName)
	slices.SortFunc(out.Lanes, byName)
	slices.SortFunc(out.Quotas, func(a, b *Quota) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Blocked returns the error for a statement that a rule forbids.
func (r *Rules) Blocked(s Statement) error {
	if r == nil {
		return nil
	}
	for _, b := range r.Blocks {
		if b.Matches(s) {
			return sqlerr.New(sqlerr.InsufficientPrivilege, "the statement is blocked by rule %q (%s)", b.Name, b.Written).
				WithHint("An administrator can remove the cluster setting %s%s.", BlockPrefix, b.Name)
		}
	}
	return nil
}

// Lane returns the first lane that a statement belongs to, nil for none.
func (r *Rules) Lane(s Statement) *Rule {
	if r == nil {
		return nil
	}
	for _, l := range r.Lanes {
		if l.Matches(s) {
			return l
		}
	}
	return nil
}
