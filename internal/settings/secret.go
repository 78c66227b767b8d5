package settings

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// secretKey marks the flags whose values are secrets.
const secretKey = "alluvium-secret"

// fileSuffix turns the name of a secret flag into the name of the flag that reads the secret from a
// file, as in --password-file.
const fileSuffix = "-file"

// SecretVar adds the flag --name for a secret and --name-file for a file that
// holds it. Apply reads the file.
func SecretVar(flags *pflag.FlagSet, p *string, name, usage string) {
	flags.StringVar(p, name, "", usage+". To keep it off the command line, use --"+name+fileSuffix+" or "+EnvName(name)+" instead")
	flags.SetAnnotation(name, secretKey, []string{"true"}) // cannot fail: the flag was just defined
	flags.String(name+fileSuffix, "", "file containing the "+strings.ReplaceAll(name, "-", " "))
}

func isSecret(f *pflag.Flag) bool { return f.Annotations[secretKey] != nil }

// OnCommandLine returns the names of secrets that were given on the command line, where every user
// of the machine can read them. Call it before Apply.
func OnCommandLine(flags *pflag.FlagSet) []string {
	var out []string
	flags.Visit(func(f *pflag.Flag) {
		if isSecret(f) {
			out = append(out, f.Name)
		}
	})
	return out
}

// sources is the set of flags given on the command line. A secret flag and its file variant, such
// as --password and --password-file, count as one flag.
type sources map[string]bool

func givenBy(flags *pflag.FlagSet) sources {
	given := sources{}
	flags.Visit(func(f *pflag.Flag) {
		given[f.Name] = true
		if isSecret(f) {
			given[f.Name+fileSuffix] = true
		} else if name, ok := strings.CutSuffix(f.Name, fileSuffix); ok {
			given[name] = true
		}
	})
	return given
}

// readSecrets sets each secret flag that is still empty from the file that its -file flag names, if
// any.
func readSecrets(flags *pflag.FlagSet) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		if !isSecret(f) || f.Value.String() != "" {
			return
		}
		path := flags.Lookup(f.Name + fileSuffix).Value.String()
		if path == "" {
			return
		}
		b, err := os.ReadFile(path)
		secret := strings.TrimRight(string(b), "\r\n")
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("--%s%s: %w", f.Name, fileSuffix, err))
		case secret == "":
			errs = append(errs, fmt.Errorf("--%s%s: %s is empty", f.Name, fileSuffix, path))
		default:
			errs = append(errs, flags.Set(f.Name, secret))
		}
	})
	return errors.Join(errs...)
}

// RedactArgs returns a command line with secrets hidden.
func RedactArgs(args []string, flags *pflag.FlagSet) []string {
	out := append([]string{}, args...)
	for i := range out {
		name, _, has := strings.Cut(strings.TrimLeft(out[i], "-"), "=")
		f := flags.Lookup(name)
		switch {
		case !strings.HasPrefix(out[i], "--") || f == nil || !isSecret(f):
		case has:
			out[i] = "--" + name + "=" + hidden
		case i+1 < len(out):
			out[i+1] = hidden
		}
	}
	return out
}

// hidden is displayed in place of a secret.
const hidden = "(set)"
