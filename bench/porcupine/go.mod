module shakedown/bench/porcupine

go 1.27.0

require (
	github.com/anishathalye/porcupine v1.3.1
	github.com/goccy/go-json v0.12.0
)
