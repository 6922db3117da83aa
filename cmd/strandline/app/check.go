package app

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"

	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/config"
)

// Check returns every reason why Run would reject valid settings: errors in rule files, the scrape
// configuration, certificates, the listen address and the cluster settings. It does not listen or open the storage.
//
// If there is none, it returns the warnings that Run would log, such as sections of the scrape configuration that have no effect.
func Check(c *config.Config) (warnings []string, _ error) {
	loaded, err := collect.Load(c)
	if err == nil {
		c = loaded.Settings
	}
	if err := errors.Join(err, checkSettings(c)); err != nil {
		return nil, err
	}
	return append(c.Warnings(), loaded.Warnings...), nil
}

// checkSettings is the part of Check that follows loading the Prometheus configuration file.
func checkSettings(c *config.Config) error {
	var errs []error
	if _, err := loadRules(c); err != nil {
		errs = append(errs, err)
	}
	o := &server.Options{Insecure: c.Insecure}
	var err error
	if o.Auth, err = newAuthenticator(c, c, nil, nil); err != nil {
		errs = append(errs, err)
	}
	certificates := newCertificateWatch(slog.New(slog.DiscardHandler))
	if c.TLSCert != "" {
		cert, err := server.LoadCertificate(c.TLSCert, c.TLSKey, nil, nil)
		if err != nil {
			errs = append(errs, fmt.Errorf("tls-cert and tls-key: %w", err))
		}
		o.TLS = cert.TLS()
		errs = append(errs, acceptClientCertificates(o.TLS, c.TLSClientCA, certificates))
	}
	if err := checkListen(o, c.Listen); err != nil {
		errs = append(errs, fmt.Errorf("listen: %w", err))
	}
	if c.AuditLog != "" {
		if _, err := os.Stat(filepath.Dir(c.AuditLog)); err != nil {
			errs = append(errs, fmt.Errorf("audit-log: %w", err))
		}
	}
	if _, err := objectOptions(&c.ObjectStore, nil, nil, nil); err != nil {
		errs = append(errs, err)
	}
	if err := collect.CheckCredentials(c); err != nil {
		errs = append(errs, err)
	}
	if c.ClusterNode != "" {
		if _, err := clusterOptions(c, nil, certificates); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// checkListen returns an error if a server with these options may not listen on the address.
func checkListen(o *server.Options, listen string) error {
	addr, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil {
		return err
	}
	s, err := server.New(o)
	if err != nil {
		return err
	}
	return s.Permit(addr)
}
