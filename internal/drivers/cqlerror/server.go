package cqlerror

import "errors"

// Server is a node's error response. It is the RequestError of gocql and of driver v2.
type Server interface {
	error
	Code() int
	Message() string
}

// forkServer is such a response in ScyllaDB's fork of gocql from v1.17, where it is no RequestError.
type forkServer interface {
	error
	GetCode() int
	GetMessage() string
}

type adaptedServer struct{ forkServer }

func (e adaptedServer) Code() int       { return e.GetCode() }
func (e adaptedServer) Message() string { return e.GetMessage() }

// AsServer finds a node's error response in the tree of err, with any driver.
func AsServer(err error) (_ Server, found bool) {
	if response, ok := errors.AsType[Server](err); ok {
		return response, true
	}
	if response, ok := errors.AsType[forkServer](err); ok {
		return adaptedServer{response}, true
	}
	return nil, false
}
