package config

import (
	"fmt"
	"slices"

	"github.com/prometheus/otlptranslator"
	promconfig "github.com/prometheus/prometheus/config"
	"go.yaml.in/yaml/v3"
)

// otlpSection reads the setting otlp.
func (c *Config) otlpSection(n *yaml.Node) []error {
	const where = "otlp: "
	if n.Tag == "!!null" { // All keys are commented out.
		return nil
	}
	keys := map[string]func(*yaml.Node) []error{}
	for key := range otlpValues(promconfig.OTLPConfig{}) {
		keys[key] = func(*yaml.Node) []error { return nil } // Decode reads the values, but accepts unknown keys.
	}
	if errs := mapping(n, where, keys); len(errs) > 0 {
		return errs
	}
	c.OTLP = &promconfig.OTLPConfig{}
	err := n.Decode(c.OTLP)
	if err == nil {
		err = CheckOTLP(c.OTLP)
	}
	if err != nil {
		return []error{fmt.Errorf("line %d: %s%w: %w", n.Line, where, ErrBadValue, err)}
	}
	return nil
}

// CheckOTLP returns an error if the translation strategy of an otlp section is invalid. Decoding the
// section validates its other keys.
func CheckOTLP(o *promconfig.OTLPConfig) error {
	valid := []otlptranslator.TranslationStrategyOption{
		otlptranslator.UnderscoreEscapingWithSuffixes, otlptranslator.UnderscoreEscapingWithoutSuffixes,
		otlptranslator.NoUTF8EscapingWithSuffixes, otlptranslator.NoTranslation,
	}
	if o.TranslationStrategy != "" && !slices.Contains(valid, o.TranslationStrategy) {
		return fmt.Errorf("translation_strategy is %q; expected one of %v", o.TranslationStrategy, valid)
	}
	return nil
}

// otlpOrDefault returns the otlp section in effect.
func (c *Config) otlpOrDefault() promconfig.OTLPConfig {
	if c.OTLP == nil {
		return promconfig.DefaultOTLPConfig
	}
	return *c.OTLP
}

// OTLPTranslation returns the otlp section in effect, in which otlp-resource-attributes are also promoted.
func (c *Config) OTLPTranslation() promconfig.OTLPConfig {
	o := c.otlpOrDefault()
	if o.PromoteAllResourceAttributes {
		isPromoted := func(key string) bool { return slices.Contains(c.OTLPResourceAttributes, key) }
		o.IgnoreResourceAttributes = slices.DeleteFunc(slices.Clone(o.IgnoreResourceAttributes), isPromoted)
	} else {
		o.PromoteResourceAttributes = slices.Concat(o.PromoteResourceAttributes, c.OTLPResourceAttributes)
	}
	return o
}

// sharedOTLPIdentity reports auto with an otlp section as false, because the nodes of version 0.8.0 do.
func (c *Config) sharedOTLPIdentity() SharedValue {
	switch {
	case c.OTLPIdentifyResources != nil:
		return sharedScalar(*c.OTLPIdentifyResources)
	case c.OTLP != nil:
		return sharedScalar(false)
	}
	return sharedScalar("auto")
}

// otlpValues returns the value of every key of an otlp section, in a form that does not depend on its spelling.
func otlpValues(o promconfig.OTLPConfig) map[string]any {
	if o.TranslationStrategy == "" {
		o.TranslationStrategy = promconfig.DefaultOTLPConfig.TranslationStrategy
	}
	return map[string]any{
		"translation_strategy":                     o.TranslationStrategy,
		"promote_scope_metadata":                   o.PromoteScopeMetadata,
		"promote_resource_attributes":              slices.Sorted(slices.Values(o.PromoteResourceAttributes)),
		"promote_all_resource_attributes":          o.PromoteAllResourceAttributes,
		"ignore_resource_attributes":               slices.Sorted(slices.Values(o.IgnoreResourceAttributes)),
		"keep_identifying_resource_attributes":     o.KeepIdentifyingResourceAttributes,
		"convert_histograms_to_nhcb":               o.ConvertHistogramsToNHCB,
		"label_name_underscore_sanitization":       o.LabelNameUnderscoreSanitization,
		"label_name_preserve_multiple_underscores": o.LabelNamePreserveMultipleUnderscores,
	}
}

// changedOTLPValues returns the keys of an otlp section that do not have their default value.
func changedOTLPValues(o promconfig.OTLPConfig) map[string]any {
	values := otlpValues(o)
	for key, value := range otlpValues(promconfig.DefaultOTLPConfig) {
		if fmt.Sprint(values[key]) == fmt.Sprint(value) {
			delete(values, key)
		}
	}
	return values
}

// sharedOTLP omits the defaults, so that the value stays the same when a release adds a key.
func sharedOTLP(o promconfig.OTLPConfig) SharedValue {
	var changed []string
	for key, value := range changedOTLPValues(o) {
		changed = append(changed, fmt.Sprintf("%s=%v", key, value))
	}
	return sharedSet(changed)
}

// otlpYAML returns the otlp section as a YAML key with its value, or "" if there is none.
func (c *Config) otlpYAML() string {
	if c.OTLP == nil {
		return ""
	}
	changed := changedOTLPValues(*c.OTLP)
	text, _ := yaml.Marshal(map[string]any{"otlp": changed}) // strings and booleans cannot fail
	return string(text)
}
