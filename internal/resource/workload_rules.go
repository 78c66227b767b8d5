package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Prefixes of the cluster settings for blocking rules and workload classes (lanes). The rule's name
// follows.
const (
	BlockPrefix = "alluvium.query.block."
	LanePrefix  = "alluvium.query.lane."
)

// Statement holds the attributes that rules match.
type Statement struct {
	User, Application, Text string
	// Shape returns the query's fingerprint, as in system.query_log. It is called only if a rule
	// needs it.
	Shape func() string
	// Rows estimates the rows scanned. It is called only if a rule needs it.
	Rows func() int64
}

// Rule matches statements, either to block them or to assign them to a workload class (lane). It
// consists of semicolon-separated terms, all of which must match:
//
//	user=bob; application=Grafana*; text=*from big_table*; rows=1000000
//	user=bob; shape=SELECT a FROM t WHERE b = ?
//
// Case and whitespace are normalized, and * is a wildcard. A shape is literal and extends to the
// end of the rule.
type Rule struct {
	Name        string
	Written     string
	user        string
	application string
	text        string
	shape       string
	// rows restricts the rule to statements that are estimated to scan at least this many rows.
	rows int64
	// Slots and Queue limit the running and the waiting statements of a workload class on each
	// broker.
	Slots, Queue int
}

// defaultQueue is the default of Rule.Queue.
const defaultQueue = 100

// ParseRule parses the value of the cluster setting named key.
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
		return nil, fmt.Errorf("must specify at least one of the keys user, application, text or shape (for example, 'user=bob; "+
			"text=*from big*'); got %q", value)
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
		r.user = normalize(v)
	case key == "application":
		r.application = normalize(v)
	case key == "text":
		r.text = normalize(v)
	case key == "shape":
		r.shape = normalizeShape(v)
	case lane && (key == "slots" || key == "queue" || key == "rows"):
		return r.number(key, v)
	default:
		return fmt.Errorf("unknown key %q: use user, application, text or shape; a workload queue also accepts rows, slots and queue", key)
	}
	return nil
}

// number parses a numeric term.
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

// Matches reports whether s satisfies all terms.
func (r *Rule) Matches(s Statement) bool {
	return like(normalize(s.User), r.user) && like(normalize(s.Application), r.application) &&
		(r.text == "" || like(normalize(s.Text), r.text)) &&
		(r.shape == "" || s.Shape != nil && normalizeShape(s.Shape()) == r.shape) &&
		(r.rows == 0 || s.Rows != nil && s.Rows() >= r.rows)
}

// normalizeShape is normalize, and also strips trailing semicolons.
func normalizeShape(s string) string { return strings.TrimRight(normalize(s), "; ") }

// normalize lowercases s and collapses whitespace.
func normalize(s string) string { return strings.Join(strings.Fields(strings.ToLower(s)), " ") }

// like matches a glob pattern in which * stands for any string. An empty pattern matches
// everything.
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

// Rules holds a cluster's rules and quotas, sorted by name.
type Rules struct {
	Blocks, Lanes []*Rule
	Quotas        []*Quota
}

// None reports whether there are no blocking rules and no workload classes.
func (r *Rules) None() bool { return r == nil || len(r.Blocks)+len(r.Lanes) == 0 }

// ParseRules extracts the rules from cluster settings. It skips invalid ones, which may come from a
// newer release.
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

// Lane returns the first workload class (lane) that matches a statement, or nil.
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
