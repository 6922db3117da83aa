// Package auth authenticates requests and determines their role, team and scope. It checks basic
// authentication against bcrypt hashes and bearer tokens against SHA-256 hashes. Mappings grant access to
// the users of OpenID Connect providers, to their JWTs and to client certificates. Sessions exchange a
// password, a token or a sign-in at a provider for a browser token that expires and can be revoked.
//
// Credentials belong to teams (teams.go). Stored work has an Owner (owner.go), from which the current settings
// of its team determine its Access: the series that it reads (access.go), and the labels that its results get
// (results.go). The effect of other teams on those labels is recorded when a rule is created (ownership.go).
//
// The package stores no plaintext passwords or tokens, and includes no secrets in its errors. It connects
// only to the configured providers. An Authenticator is safe for concurrent use; a configuration reload
// creates a new one.
//
// This package is not meant for embedders.
package auth
