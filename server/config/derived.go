package config

import "maps"

// WithValues returns a copy of c whose Values and YAML report the given values, by the name of the setting.
// It is for the values that a server derives from its environment.
func (c *Config) WithValues(values map[string]string) *Config {
	out := *c
	out.values = maps.Clone(c.values)
	maps.Copy(out.values, values)
	return &out
}
