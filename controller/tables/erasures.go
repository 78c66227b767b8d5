package tables

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// KeepErasures adds the digests of the values that were erased from tab to its next definition d, in
// place, and does the same for o.Other. A config file or an earlier version of the table lacks the
// digests of later erasures, so ingestion would bring the erased rows back. It is idempotent.
func (mgr *Manager) KeepErasures(tab *pb.Table, d *Definition, o ChangeOptions) error {
	if o.ForgetErasures {
		return nil
	}
	if other := mgr.Cluster.State().Counterpart(tab); other != nil && o.Other != nil {
		if err := mgr.KeepErasures(other, o.Other, ChangeOptions{}); err != nil {
			return err
		}
	}
	rules, err := erasuresFor(tab, d)
	if len(rules) == 0 {
		return err
	}
	config, err := pinotconf.AddErased(d.ConfigJSON, rules)
	if config == nil {
		return err
	}
	next, err := mgr.Define(&pb.Table{ConfigJson: d.ConfigJSON, Secrets: d.secrets}, config, d.Stored)
	if err != nil {
		return err
	}
	d.Config, d.ConfigJSON = next.Config, next.ConfigJSON
	return nil
}

// erasuresFor returns the privacy rules of tab that have digests, with the column names of d. It fails
// if the digests would not recognize the erased values under d.
func erasuresFor(tab *pb.Table, d *Definition) (rules []schema.Protection, err error) {
	const refusal = "cannot %s column %q, because the rows that were erased by its values could be ingested again; " +
		`first remove its "erased" digests with PUT /tableConfigs/%s?forgetErasures=true`
	old, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	if d, err = d.matchTo(tab.Schema); err != nil {
		return nil, err
	}
	for _, rule := range old.Config.Renamed(d.Schema.RenamedSince(old.Schema)).Ingestion.Privacy {
		switch {
		case len(rule.Erased) == 0:
		case d.Schema.Index(rule.Column) < 0:
			return nil, apierr.Conflict(refusal, "drop", rule.Column, tab.Name)
		case !sameTreatment(rule, privacyRule(d.Config, rule.Column)): // a digest is that of the treated value
			return nil, apierr.Conflict(refusal, "change the privacy treatment of", rule.Column, tab.Name)
		default:
			rules = append(rules, rule)
		}
	}
	return rules, nil
}

// privacyRule returns the rule of a column, or the zero value if it has none.
func privacyRule(cfg *schema.TableConfig, column string) schema.Protection {
	if i := slices.IndexFunc(cfg.Ingestion.Privacy, func(p schema.Protection) bool { return p.Column == column }); i >= 0 {
		return cfg.Ingestion.Privacy[i]
	}
	return schema.Protection{}
}

func sameTreatment(a, b schema.Protection) bool {
	return a.Treatment == b.Treatment && a.Key == b.Key && a.Length == b.Length && a.Step == b.Step
}
