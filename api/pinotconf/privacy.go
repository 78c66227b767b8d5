package pinotconf

import (
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var erasedDigest = regexp.MustCompile(`^[0-9a-f]{32}$`)

func (r *tableReader) readProtection(o *object) {
	p := schema.Protection{Erased: o.names("erased")}
	p.Column, _ = o.str("columnName")
	p.Key, _ = o.str("key")
	p.Length, _ = o.integer("length", 1)
	p.Step, _ = o.integer("step", 1)
	treatment, _ := o.str("treatment")
	p.Treatment = schema.Treatment(strings.ToUpper(treatment))
	ing := &r.cfg.Ingestion
	switch _, _, refers := schema.ParseKeyReference(p.Key); {
	case p.Column == "" || slices.ContainsFunc(ing.Privacy, func(q schema.Protection) bool { return q.Column == p.Column }):
		o.fail("columnName", "column name %q is empty or specified more than once", p.Column)
	case !slices.Contains([]schema.Treatment{schema.TreatHash, schema.TreatTruncate, schema.TreatDrop}, p.Treatment) && (treatment != "" || p.Erased == nil):
		o.fail("treatment", "%q is not one of HASH, TRUNCATE or DROP", treatment)
	case p.Treatment == schema.TreatHash && !refers, p.Treatment != schema.TreatHash && p.Key != "":
		o.fail("key", "a key reference is required for HASH and not allowed otherwise: %s", schema.KeyReferenceForms)
	case (p.Treatment == schema.TreatTruncate) != (p.Length > 0 || p.Step > 0), p.Length > 0 && p.Step > 0:
		o.fail("treatment", `TRUNCATE requires exactly one of "length" and "step", and other treatments accept neither`)
	case slices.ContainsFunc(p.Erased, func(d string) bool { return !erasedDigest.MatchString(d) }):
		o.fail("erased", "must contain digests written by `alluvium privacy erase`, not plain values")
	}
	for _, key := range o.unreadKeys() { // unknown keys are errors, because a typo could leave values unprotected
		o.fail(key, "unknown key")
	}
	ing.Privacy = append(ing.Privacy, p)
}

// privacy checks that each rule of privacyConfigs is valid for its column.
func (v *validator) privacy(cfg *schema.TableConfig) {
	const path = "ingestionConfig.privacyConfigs"
	for _, p := range cfg.Ingestion.Privacy {
		v.columns(path, []string{p.Column})
		if i := v.schema.Index(p.Column); i >= 0 {
			if why := treatmentMismatch(&p, cfg, v.schema, &v.schema.Fields[i]); why != "" {
				v.fail("%s: column %q %s", path, p.Column, why)
			}
		}
	}
}

func treatmentMismatch(p *schema.Protection, cfg *schema.TableConfig, s *schema.Schema, f *schema.Field) string {
	text := f.Type.Elem().IsText() && f.Type.ID != schema.TypeChar
	short := func(n int) bool { return n > 0 && n < schema.PseudonymLength }
	switch {
	case len(p.Erased) > 0 && !schema.Erasable(f.Type):
		return "is not a string, integer or UUID column, so its values cannot be erased"
	case (p.Treatment == schema.TreatHash || p.Length > 0) && !text:
		return "is not a string column, so it cannot be hashed or truncated to a length"
	case p.Treatment == schema.TreatHash && (short(f.MaxLength) || f.Type.ID == schema.TypeVarchar && short(int(f.Type.Length))):
		return "is too short to store the hashed value, which has 33 characters"
	case p.Step > 0 && !f.Type.IsInteger() && !slices.Contains([]schema.Type{schema.Timestamp, schema.TimestampTZ, schema.Date}, f.Type):
		return "is not an integer, date or timestamp column, so it cannot be truncated to a multiple of a step"
	case p.Step > 0 && cfg.Temporal != nil && !f.Type.IsInteger():
		return "is a date or timestamp column of a temporal table, so it cannot be truncated"
	case p.Treatment == schema.TreatDrop && (f.NotNull || f.Name == cfg.TimeColumn || slices.Contains(s.PrimaryKey, f.Name)):
		return "cannot be NULL, so it cannot use the DROP treatment"
	}
	return ""
}

// AddErased adds the Erased digests of rules to the privacyConfigs of a valid table config. It returns
// nil if the config already has all of them.
func AddErased(doc []byte, rules []schema.Protection) ([]byte, error) {
	changed := false
	doc, err := editObject(doc, func(root map[string]any) {
		ingestion, _ := root["ingestionConfig"].(map[string]any)
		if ingestion == nil {
			ingestion = map[string]any{}
		}
		entries, _ := ingestion["privacyConfigs"].([]any)
		for _, rule := range rules {
			at := slices.IndexFunc(entries, func(e any) bool {
				entry, _ := e.(map[string]any)
				return entry["columnName"] == rule.Column
			})
			if at < 0 {
				at, entries = len(entries), append(entries, map[string]any{"columnName": rule.Column})
			}
			entry := entries[at].(map[string]any)
			erased, _ := entry["erased"].([]any)
			known := make(map[any]bool, len(erased))
			for _, digest := range erased {
				known[digest] = true
			}
			for _, digest := range rule.Erased {
				if !known[digest] {
					erased, changed = append(erased, digest), true
				}
			}
			entry["erased"] = erased
		}
		ingestion["privacyConfigs"], root["ingestionConfig"] = entries, ingestion
	})
	if !changed {
		return nil, err
	}
	return doc, err
}
