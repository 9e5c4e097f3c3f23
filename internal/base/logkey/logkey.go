// Package logkey has the keys of log attributes that several packages write. Users' alerts and queries rely on them.
package logkey

const (
	Resource = "resource"
	Token    = "token"
	Error    = "error"
)
