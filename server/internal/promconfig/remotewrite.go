package promconfig

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/config"
	"go.yaml.in/yaml/v2"
)

// RemoteWrite is one entry of the remote_write section.
type RemoteWrite struct {
	// Name is the entry's name, or else the host and a hash of its URL.
	Name string
	// Contents is the entry in a form that does not depend on formatting. It can contain credentials.
	Contents string
	Config   *config.RemoteWriteConfig
}

// remoteWriteSection decodes only remote_write, with entries of type T.
type remoteWriteSection[T any] struct {
	Entries T             `yaml:"remote_write"`
	Other   otherSections `yaml:",inline"`
}

// loadRemoteWrite sets c.RemoteWrite from the main file. A section that is not enabled is not
// validated, because it can use features that only Prometheus has.
func (c *Config) loadRemoteWrite(path string, doc *document) error {
	if !c.sources.RemoteWrite {
		var f remoteWriteSection[any]
		err := doc.decode(&f)
		entries, isList := f.Entries.([]any)
		c.Settings.SkipsRemoteWrite = len(entries) > 0 || !isList && f.Entries != nil
		return err
	}

	var parsed remoteWriteSection[[]*config.RemoteWriteConfig]
	if err := doc.decode(&parsed); err != nil {
		return errors.New(explainYAMLError(err.Error()))
	}
	var raw remoteWriteSection[[]any] // a marshaled RemoteWriteConfig would hide a change of a secret
	if err := doc.decode(&raw); err != nil {
		return err
	}
	c.Settings.RemoteWrite = map[string]string{}
	for i, entry := range parsed.Entries {
		if err := c.addRemoteWrite(path, entry, raw.Entries[i]); err != nil {
			return fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return nil
}

func (c *Config) addRemoteWrite(path string, entry *config.RemoteWriteConfig, raw any) error {
	if entry == nil {
		return errors.New("the entry is empty")
	}
	if entry.URL.URL == nil || entry.URL.Host == "" || entry.URL.Scheme != "http" && entry.URL.Scheme != "https" {
		return errors.New("url must begin with http:// or https:// and a host")
	}
	if err := entry.Validate(c.Global.MetricNameValidationScheme); err != nil {
		return err
	}
	entry.SetDirectory(filepath.Dir(path))
	if _, err := commonconfig.NewClientFromConfig(entry.HTTPClientConfig, "remote_write"); err != nil {
		return err
	}
	name := entry.Name
	if name == "" { // credentials and parameters can change without starting a new cursor
		name = fmt.Sprintf("%s-%.3x", entry.URL.Host, sha256.Sum256([]byte(entry.URL.Path)))
	}
	if _, exists := c.Settings.RemoteWrite[name]; exists {
		return errors.New("another entry has the same name, or the same host and path and no name; give each entry its own name")
	}
	if entry.ConvertNHCBToClassic {
		return errors.New("convert_nhcb_to_classic is not supported, so the receiver would get no classic histograms; " +
			"remove it, and set always_scrape_classic_histograms if the receiver needs them")
	}
	contents, err := yaml.Marshal(raw)
	if err != nil {
		return err
	}
	c.Settings.RemoteWrite[name] = string(contents)
	c.RemoteWrite = append(c.RemoteWrite, RemoteWrite{Name: name, Contents: string(contents), Config: entry})
	return nil
}
