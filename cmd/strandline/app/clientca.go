package app

import (
	"crypto/tls"
	"fmt"

	"github.com/strandline-db/strandline/wal/vfs"
)

// acceptClientCertificates makes a listener verify optional client certificates, unless caFile is empty. The file is
// read again for each connection. While it is invalid, its last valid content is used.
func acceptClientCertificates(listener *tls.Config, caFile string, watch *certificateWatch) error {
	if caFile == "" {
		return nil
	}
	cas := vfs.NewBundleLoader(caFile, watch.log)
	if err := cas.Load(); err != nil {
		return fmt.Errorf("tls-client-ca: %w", err)
	}
	watch.addCAs(caFile, cas)
	listener.ClientAuth = tls.VerifyClientCertIfGiven
	listener.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		conf := listener.Clone()
		conf.ClientCAs = cas.Current().Pool
		return conf, nil
	}
	return nil
}
