//go:build !unix

package promdata

import "os"

// lock finds no lock that could be taken.
func lock(string) (*os.File, error) { return nil, nil }
