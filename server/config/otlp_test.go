package config

import (
	"reflect"
	"strings"
	"testing"

	promconfig "github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"
)

func TestOTLPHasEveryKeyOfPrometheus(t *testing.T) {
	values := otlpValues(promconfig.OTLPConfig{})
	for field := range reflect.TypeFor[promconfig.OTLPConfig]().Fields() {
		key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		require.Contains(t, values, key, "support the new key in package otlp, and add it to otlpValues")
	}
}

func TestOTLPSection(t *testing.T) {
	load := func(file string) *Config {
		c, err := Load([]byte(file), nil)
		require.NoError(t, err, file)
		return c
	}
	require.Equal(t, promconfig.DefaultOTLPConfig, load("otlp:").OTLPTranslation())

	c := load("otlp-resource-attributes: b\notlp: {promote_resource_attributes: [a], label_name_underscore_sanitization: false}")
	want := promconfig.DefaultOTLPConfig
	want.PromoteResourceAttributes = []string{"a", "b"}
	want.LabelNameUnderscoreSanitization = false
	require.Equal(t, want, c.OTLPTranslation())
	require.Equal(t, want, load(c.YAML()).OTLPTranslation(), "after a round trip through YAML")
	require.Equal(t, want, load("").InForce(c).OTLPTranslation(), "after a reload")

	all := load("otlp-resource-attributes: b\notlp: {promote_all_resource_attributes: true, ignore_resource_attributes: [a, b]}")
	require.Equal(t, []string{"a"}, all.OTLPTranslation().IgnoreResourceAttributes)

	file := &PrometheusFile{OTLP: all.OTLP}
	require.True(t, load("").WithPrometheusFile(file).OTLPTranslation().PromoteAllResourceAttributes)
	require.Empty(t, all.WithPrometheusFile(file).Ignored(), "equal sections")
	require.Equal(t, want, c.WithPrometheusFile(file).OTLPTranslation(), "the setting takes precedence")
	require.Contains(t, strings.Join(c.WithPrometheusFile(file).Ignored(), ""), "otlp is ignored")

	for section, message := range map[string]string{
		"{promote_scope_metadat: true}":     "promote_scope_metadat",
		"{translation_strategy: none}":      "NoTranslation",
		"{ignore_resource_attributes: [a]}": "promote_all_resource_attributes",
		"[]":                                "expected a mapping",
	} {
		_, err := Load([]byte("otlp: "+section), nil)
		require.ErrorContains(t, err, message)
	}
}

func TestOTLPIdentity(t *testing.T) {
	for file, want := range map[string]string{
		"":                               "auto",
		"otlp:":                          "auto",
		"otlp-resource-attributes: a":    "auto",
		"otlp: {}":                       "false",
		"otlp-identify-resources: false": "false",
		"otlp-identify-resources: true\notlp: {promote_scope_metadata: true}": "true",
	} {
		c, err := Load([]byte(file), nil)
		require.NoError(t, err, file)
		require.Equal(t, want, c.sharedOTLPIdentity().Contents, file)
		c, err = Load([]byte(c.YAML()), nil)
		require.NoError(t, err, file)
		require.Equal(t, want, c.sharedOTLPIdentity().Contents, "%s after a round trip through YAML", file)
	}
}
