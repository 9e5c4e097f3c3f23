// Package models has models of Tenure's protocols for the model checker Spin, and the tests that run them. It has no code of
// its own. README.md describes the models.
package models
