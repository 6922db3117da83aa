// Package openid is a client of an OpenID Connect provider. It verifies JWTs and performs the authorization
// code flow, and leaves the meaning of claims to its caller.
//
// A Provider connects only on demand and starts no goroutines. Requests of unauthenticated clients cause its
// requests, so their rate and the size of their responses are limited. It is safe for concurrent use.
package openid
