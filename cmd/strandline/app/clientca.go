package app

import (
	"crypto/tls"
	"fmt"
	"log/slog"

	"github.com/strandline-db/strandline/wal/vfs"
)

// acceptClientCertificates makes a listener verify optional client certificates, unless caFile is empty. The file is
// read again for each connection. While it is invalid, its last valid content is used. log may be nil.
func acceptClientCertificates(listener *tls.Config, caFile string, log *slog.Logger) error {
	if caFile == "" {
		return nil
	}
	cas := vfs.NewBundleLoader(caFile, log)
	if err := cas.Load(); err != nil {
		return fmt.Errorf("tls-client-ca: %w", err)
	}
	listener.ClientAuth = tls.VerifyClientCertIfGiven
	listener.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		conf := listener.Clone()
		conf.ClientCAs = cas.Current().Pool
		return conf, nil
	}
	return nil
}
