package ddl

import (
	"cmp"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// tierText matches one element of the tiers option: age, backend, storage class and server tag.
var tierText = regexp.MustCompile(`(?i)^(\d{1,6})\s*([a-z]+)\s*:\s*(local|s3)(?:\s+(\w+))??(?:\s+on\s+(\S+))?$`)

// ageUnits holds the unit suffixes for the age in the name of a storage tier.
var ageUnits = map[time.Duration]string{time.Second: "s", time.Minute: "m", time.Hour: "h", 24 * time.Hour: "d"}

// tierConfigs parses the tiers option.
func tierConfigs(text string) (list []schema.TierConfig, ok bool) {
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
		size := snapshotUnits[word]
		if n == 0 || size == 0 || int64(n) > math.MaxInt64/int64(size) || strings.EqualFold(m[2], "ms") {
			return nil, false
		}
		age, backend := strconv.Itoa(n)+ageUnits[size], strings.ToLower(m[3])
		if backend == "local" && m[4] == "" && m[5] == "" {
			return nil, false
		}
		list = append(list, schema.TierConfig{
			Name: backend + "_" + age, Age: time.Duration(n) * size, Remote: backend == "s3", StorageClass: strings.ToUpper(m[4]), Tag: m[5],
		})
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
	t.config.Placement.Tiers = list
	return nil
}

// takeTiers removes the tiers from the config and returns them as the text of the tiers option. It
// leaves them and returns "" if the option cannot express them exactly.
func (t *Table) takeTiers() string {
	list := slices.SortedStableFunc(slices.Values(t.config.Placement.Tiers), func(a, b schema.TierConfig) int { return cmp.Compare(a.Age, b.Age) })
	var texts []string
	for _, tier := range list {
		backend, age, _ := strings.Cut(tier.Name, "_")
		text := strings.TrimSpace(age + ": " + backend + " " + tier.StorageClass)
		if tier.Tag != "" {
			text += " on " + tier.Tag
		}
		texts = append(texts, text)
	}
	text := strings.Join(texts, ", ")
	if again, ok := tierConfigs(text); !ok || !reflect.DeepEqual(again, list) {
		return ""
	}
	t.config.Placement.Tiers = nil
	return text
}
