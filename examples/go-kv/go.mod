module shakedown/examples/go-kv

go 1.27.0
