// Package config loads the settings of a Strandline server, for a program that embeds one with package app.
//
//	cfg, err := config.Load(nil, map[string]string{"data": "/var/lib/shop/metrics", "retention": "30d"})
//
// [Load] accepts the contents of a YAML configuration file, values by flag name, or both. Flags take precedence over the
// file, and all other settings have their defaults. Names and values are those of "strandline serve": [Settings] and
// "strandline manual configuration" list them. Always create a [Config] with Load, and do not modify it. The package does no I/O.
//
// README.md in this directory describes how to add a setting.
package config
