// Package overview puts a verdict into the words and the JSON of `miruvor status`. It judges
// nothing, and sends no requests: see package verdict.
package overview
