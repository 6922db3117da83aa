// Package redact hides credentials in text that the API or the server log shows.
//
// It hides the user information and, with few exceptions, all parameter values of URLs and connection
// strings. Host names and paths stay visible. All functions are safe for concurrent use.
package redact
