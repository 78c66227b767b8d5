package ddl

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// tierText matches one element of the tiers option: age, backend, storage class and server tag.
var tierText = regexp.MustCompile(`(?i)^(\d{1,6})\s*([a-z]+)\s*:\s*(local|s3)(?:\s+(\w+))??(?:\s+on\s+(\S+))?$`)

// ageUnits holds the unit suffixes for the segmentAge property of a storage tier.
var ageUnits = map[time.Duration]string{time.Second: "s", time.Minute: "m", time.Hour: "h", 24 * time.Hour: "d"}

// tierConfigs parses the tiers option into its table config form.
func tierConfigs(text string) (list []any, ok bool) {
	for _, one := range split(text) {
		m := tierText.FindStringSubmatch(one)
		if m == nil {
			return nil, false
		}
		n, _ := strconv.Atoi(m[1]) // cannot fail: tierText matches at most six digits
		word := strings.TrimSuffix(strings.ToLower(m[2]), "s")
		if word == "week" {
			n, word = 7*n, "day"
		}
		unit := ageUnits[snapshotUnits[word]]
		if n == 0 || unit == "" || strings.EqualFold(m[2], "ms") {
			return nil, false
		}
		age, backend := strconv.Itoa(n)+unit, strings.ToLower(m[3])
		if backend == "local" && m[4] == "" && m[5] == "" {
			return nil, false
		}
		tier := map[string]any{
			"name":                backend + "_" + age,
			"segmentSelectorType": "time",
			"segmentAge":          age,
			"storageType":         "pinot_server",
			"tierBackend":         backend,
		}
		if m[4] != "" {
			tier["tierBackendProperties"] = map[string]any{"storageClass": strings.ToUpper(m[4])}
		}
		if m[5] != "" {
			tier["serverTag"] = m[5]
		}
		list = append(list, tier)
	}
	return list, true
}

func (t *Table) setTiers(text string) error {
	list, ok := tierConfigs(text)
	if !ok {
		return badOption("tiers", text,
			"a list of tiers such as '7 days: s3, 90 days: s3 GLACIER_IR'. Each tier has an age, local or s3, an optional storage class, "+
				"and ON with a server tag (required for local, otherwise optional)")
	}
	if delete(t.config, "tierConfigs"); list != nil {
		t.config["tierConfigs"] = list
	}
	return nil
}

// takeTiers converts tierConfigs to the text of the tiers option, stores the text in found, and
// removes tierConfigs from the config. It does nothing if the option cannot express the tiers
// exactly.
func (t *Table) takeTiers(found map[string]string) {
	list, _ := t.config["tierConfigs"].([]any)
	var texts []string
	for _, x := range list {
		tier, _ := x.(map[string]any)
		text := fmt.Sprintf("%v: %v", tier["segmentAge"], tier["tierBackend"])
		if p, ok := tier["tierBackendProperties"].(map[string]any); ok {
			text += fmt.Sprint(" ", p["storageClass"])
		}
		if tag, ok := tier["serverTag"].(string); ok {
			text += " on " + tag
		}
		texts = append(texts, text)
	}
	text := strings.Join(texts, ", ")
	if again, ok := tierConfigs(text); ok && reflect.DeepEqual(again, list) {
		found["tiers"] = text
		delete(t.config, "tierConfigs")
	}
}
