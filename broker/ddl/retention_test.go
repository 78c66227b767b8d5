package ddl

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRetentionInCalendarUnits(t *testing.T) {
	for text, days := range map[string]time.Duration{
		"1 month": 31, "2 months": 62, "3 Months": 92, "1 year": 366, "2 years": 731, "48 months": 1461,
		"0 months": 0, "-1 year": 0, "300 years": 0, "9223372036854775807 years": 0,
	} {
		table := Table{config: &schema.TableConfig{}}
		if err := table.setRetention(text); table.config.Retention != days*24*time.Hour || (err != nil) != (days == 0) {
			t.Errorf("%s: got %v, %v; want %d days", text, table.config.Retention, err, days)
		}
	}
}
