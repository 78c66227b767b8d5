package authz

import (
	"reflect"
	"testing"
)

// No other key of a config may hide a privileged option, in whatever order the keys are visited.
func TestPrivilegedOptionsCannotBeHidden(t *testing.T) {
	f := func(privileged, decoy string) {
		t.Helper()
		want := privilegedOptions([]byte("{" + privileged + "}"))
		if len(want) == 0 {
			t.Fatalf("%s is not privileged", privileged)
		}
		for range 100 {
			got := privilegedOptions([]byte("{" + privileged + "," + decoy + "}"))
			for option, value := range want {
				if !reflect.DeepEqual(got[option], value) {
					t.Fatalf("%s hides %s", decoy, privileged)
				}
			}
		}
	}
	f(`"tableIndexConfig": {"streamConfigs": {"streamType": "kafka"}}`, `"routing": {"streamConfigs": null}`)
	f(`"encryptionConfig": {"key": "theirs"}`, `"routing": {"encryption": null}`)
	f(`"encryptionConfig": {"key": "theirs"}`, `"encryption": null`)
	f(`"tenants": {"server": "theirs"}`, `"tenantsConfig": null`)
	f(`"ingestionConfig": {"batchIngestionConfig": {}}`, `"ingestion": null`)
}
