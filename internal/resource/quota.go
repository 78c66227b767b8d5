package resource

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// QuotaPrefix precedes a quota's name in its cluster setting.
const QuotaPrefix = "alluvium.quota."

// Measure is a resource whose rate of use a quota can limit.
type Measure int

// The measures, documented in docs/operations/usage-and-cost.md.
const (
	Queries       Measure = iota
	CPU                   // CPU time in seconds
	Values                // number of column values that servers scan
	ResponseBytes         // bytes returned by servers
	measures
)

var measureNames = [measures]string{"queries", "cpu", "values", "bytes"}

// String returns the measure's name in the quota syntax.
func (m Measure) String() string { return measureNames[m] }

// Cost is an amount of each measure.
type Cost [measures]float64

// Allowance is a rate limit of Amount per period. The zero value is unlimited.
type Allowance struct {
	Amount  float64
	Per     time.Duration
	Written string
}

// Principal is the user who is charged for a statement or owns a table.
type Principal struct {
	User  string
	Roles []string
}

// TableRef names a table and its server tenant.
type TableRef struct{ Table, Tenant string }

// Quota limits the resources that matching users may use on matching tables. Its syntax is that of
// a Rule:
//
//	role=analyst; each=user; cpu=60s/1m; memory=1GB
//	tenant=shop; storage=2TB
//
// All matches share one allowance, unless "each" gives every user, table or tenant its own.
type Quota struct {
	Name, Written             string
	user, role, table, tenant string
	// each is "user", "table" or "tenant" if every user, table or tenant gets a separate allowance.
	// It is "" if all share one.
	each       string
	Allowances [measures]Allowance
	// Memory limits a statement in each process, and Storage the segments of tables. Both are in
	// bytes; 0 means unlimited.
	Memory, Storage int64
}

// ParseQuota parses the value of the cluster setting named key.
func ParseQuota(key, value string) (*Quota, error) {
	q := &Quota{Name: strings.TrimPrefix(key, QuotaPrefix), Written: value}
	for term := range strings.SplitSeq(value, ";") {
		if term = strings.TrimSpace(term); term == "" {
			continue
		}
		if err := q.term(term); err != nil {
			return nil, err
		}
	}
	switch {
	case q.Name == "":
		return nil, fmt.Errorf("the quota has no name: use a setting name of the form %s", key+"NAME")
	case q.user+q.role+q.table+q.tenant+q.each == "":
		return nil, fmt.Errorf("must name a user, a role, a table or a tenant (for example, 'user=bob; cpu=10s/1m'); got %q", value)
	case q.Allowances == [measures]Allowance{} && q.Memory == 0 && q.Storage == 0:
		return nil, fmt.Errorf("must set at least one limit: queries, cpu, values, bytes, memory or storage")
	}
	return q, nil
}

func (q *Quota) term(term string) (err error) {
	key, v, _ := strings.Cut(term, "=")
	if key, v = strings.TrimSpace(key), strings.TrimSpace(v); v == "" {
		return fmt.Errorf("%q is not a name=value pair", term)
	}
	if pattern := map[string]*string{"user": &q.user, "role": &q.role, "table": &q.table, "tenant": &q.tenant}[key]; pattern != nil {
		*pattern = normalize(v)
		return nil
	}
	if size := map[string]*int64{"memory": &q.Memory, "storage": &q.Storage}[key]; size != nil {
		if *size, err = ParseSize(v); err != nil || *size == 0 {
			return fmt.Errorf("%s must be a size such as 1GB, not %q", key, v)
		}
		return nil
	}
	if m := slices.Index(measureNames[:], key); m >= 0 {
		q.Allowances[m], err = parseAllowance(Measure(m), v)
		return err
	}
	if key != "each" {
		return fmt.Errorf("unknown key %q: use user, role, table, tenant, each, queries, cpu, values, bytes, memory or storage", key)
	}
	if q.each = v; v != "user" && v != "table" && v != "tenant" {
		return fmt.Errorf(`"each" must be user, table or tenant, not %q`, v)
	}
	return nil
}

// parseAllowance reads an amount and a time, such as 100/s or 1GB/10m.
func parseAllowance(m Measure, text string) (Allowance, error) {
	amount, per, _ := strings.Cut(text, "/")
	amount, per = strings.TrimSpace(amount), strings.TrimSpace(per)
	if len(per) == 1 {
		per = "1" + per
	}
	a := Allowance{Written: text}
	var bad, err error
	switch m {
	case CPU:
		var d time.Duration
		d, bad = time.ParseDuration(amount)
		a.Amount = d.Seconds()
	case ResponseBytes:
		var n int64
		n, bad = ParseSize(amount)
		a.Amount = float64(n)
	default:
		a.Amount, bad = strconv.ParseFloat(amount, 64)
	}
	if a.Per, err = ParseDuration(per); bad != nil || err != nil || !(a.Amount > 0) || math.IsInf(a.Amount, 0) || a.Per <= 0 {
		return Allowance{}, fmt.Errorf("%s must be an amount per time period, such as %s, not %q",
			m, [measures]string{"100/s", "10s/1m", "1e9/1h", "1GB/1h"}[m], text)
	}
	return a, nil
}

// appliesToUser reports whether the quota applies to p.
func (q *Quota) appliesToUser(p Principal) bool {
	return like(normalize(p.User), q.user) &&
		(q.role == "" || slices.ContainsFunc(p.Roles, func(role string) bool { return like(normalize(role), q.role) }))
}

// covers reports whether the quota applies to a table.
func (q *Quota) covers(at TableRef) bool {
	return (q.table == "" || like(normalize(at.Table), q.table)) && (q.tenant == "" || like(normalize(at.Tenant), q.tenant))
}

// holder returns the user, table or tenant whose allowance is charged, or "" if it is shared.
func (q *Quota) holder(p Principal, at TableRef) string {
	switch q.each {
	case "user":
		return p.User
	case "table":
		return at.Table
	case "tenant":
		return at.Tenant
	}
	return ""
}

// Stored is a table together with the total size of its segments, for checking storage quotas.
type Stored struct {
	TableRef
	// Owner is the table's owner. It is the zero value if administrators own the table, which
	// exempts the table from user and role quotas.
	Owner Principal
	Bytes int64
}

// LimitsStorage reports whether any quota limits storage.
func (r *Rules) LimitsStorage() bool {
	return r != nil && slices.ContainsFunc(r.Quotas, func(q *Quota) bool { return q.Storage > 0 })
}

// StorageViolations returns, for each table, a message about an exceeded storage quota, or "".
func (r *Rules) StorageViolations(tables []Stored) []string {
	out := make([]string, len(tables))
	for _, q := range r.Quotas {
		about := func(t *Stored) bool {
			owned := q.user != "" || q.role != "" || q.each == "user"
			return q.Storage > 0 && q.covers(t.TableRef) && (!owned || t.Owner.User != "" && q.appliesToUser(t.Owner))
		}
		used := map[string]int64{}
		for i := range tables {
			if t := &tables[i]; about(t) {
				used[q.holder(t.Owner, t.TableRef)] += t.Bytes
			}
		}
		for i := range tables {
			t := &tables[i]
			if n := used[q.holder(t.Owner, t.TableRef)]; n > q.Storage && about(t) {
				out[i] = fmt.Sprintf("segments use %d bytes, which exceeds quota %q (%s)", n, q.Name, q.Written)
			}
		}
	}
	return out
}
