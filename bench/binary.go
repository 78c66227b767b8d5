package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// ServerBinary returns the path of the alluvium binary under test: the value of the environment
// variable ALLUVIUM if it is set, otherwise "alluvium" in the directory of the running program.
// It returns an error if that file is not executable.
func ServerBinary() (string, error) {
	path := os.Getenv("ALLUVIUM")
	if path == "" {
		self, err := os.Executable()
		if err != nil {
			return "", err
		}
		path = filepath.Join(filepath.Dir(self), "alluvium")
	}
	path, err := exec.LookPath(path)
	if err != nil {
		return "", fmt.Errorf("cannot find the alluvium binary (run `make build` or set ALLUVIUM): %w", err)
	}
	return path, nil
}
