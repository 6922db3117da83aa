package s3

import (
	"context"

	"github.com/strandline-db/strandline/wal/vfs"
)

// caBundle is the file AWS_CA_BUNDLE as a SecretReader of Prometheus' HTTP client. It is safe for concurrent use.
type caBundle struct {
	name   string
	loader *vfs.CertLoader[vfs.CertBundle]
}

// Fetch implements SecretReader. It returns the last valid content of the file, and never fails.
func (b caBundle) Fetch(context.Context) (string, error) { return b.loader.Current().PEM, nil }

// Description implements SecretReader.
func (b caBundle) Description() string { return b.name }

// Immutable implements SecretReader.
func (caBundle) Immutable() bool { return false }
