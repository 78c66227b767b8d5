// Package settings lets every flag --name also be set by the environment variable ALLUVIUM_NAME or
// a YAML key. Precedence is flag, environment, file, default.
package settings

import (
	"errors"
	"fmt"
	"os"
	"sort"
	"strings"

	"github.com/knadh/koanf/parsers/yaml"
	"github.com/knadh/koanf/providers/file"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"
)

// Prefix is the common prefix of all environment variables that set flags.
const Prefix = "ALLUVIUM_"

// EnvName returns the environment variable of a flag.
func EnvName(flag string) string {
	return Prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Apply fills the flags that were not given on the command line from the environment and from the
// YAML file at path ("" means no file). Unknown keys in the file are errors; all errors are
// reported at once.
func Apply(flags *pflag.FlagSet, path string) error {
	fromFile, err := readFile(path)
	if err != nil {
		return err
	}
	var errs []error
	given := givenBy(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		value, ok := os.LookupEnv(EnvName(f.Name))
		source := EnvName(f.Name)
		if !ok {
			value, ok = fromFile[f.Name]
			source = path + ": " + f.Name
		}
		delete(fromFile, f.Name)
		if !ok || given[f.Name] {
			return
		}
		if err := flags.Set(f.Name, value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source, err))
		}
	})
	for _, key := range sortedKeys(fromFile) {
		errs = append(errs, fmt.Errorf("%s: unknown setting %q", path, key))
	}
	return errors.Join(append(errs, readSecrets(flags))...)
}

// readFile returns the settings of a YAML file as text; lists become
// comma-separated.
func readFile(path string) (map[string]string, error) {
	if path == "" {
		return map[string]string{}, nil
	}
	k := koanf.New("\x00") // a delimiter that never occurs, so that keys are not split into paths
	if err := k.Load(file.Provider(path), yaml.Parser()); err != nil {
		return nil, fmt.Errorf("config file %s: %w", path, err)
	}
	out := map[string]string{}
	for key, v := range k.All() {
		switch x := v.(type) {
		case []any:
			parts := make([]string, len(x))
			for i := range x {
				parts[i] = fmt.Sprint(x[i])
			}
			out[key] = strings.Join(parts, ",")
		case map[string]any:
			return nil, fmt.Errorf("config file %s: setting %q must not be a map", path, key)
		default:
			out[key] = fmt.Sprint(x)
		}
	}
	return out, nil
}

func sortedKeys(m map[string]string) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	return keys
}

// Dump returns the effective settings, with the values of secrets hidden.
func Dump(flags *pflag.FlagSet) map[string]string {
	out := map[string]string{}
	flags.VisitAll(func(f *pflag.Flag) {
		v := f.Value.String()
		if isSecret(f) && v != "" {
			v = hidden
		}
		out[f.Name] = v
	})
	return out
}
