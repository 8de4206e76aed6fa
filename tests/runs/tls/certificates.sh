# Writes certificates into the working directory: NAME.pem, and NAME.key.
set -eu
new_key="-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"

self_signed() {
  openssl req -x509 $new_key -keyout "$1.key" -out "$1.pem" -subj "/CN=$1" -days 2 -addext subjectAltName=DNS:localhost
}

# Name, days, subjectAltName. The gateway of etcd refuses a client certificate with a common name.
signed() {
  echo "subjectAltName=$3" > extensions
  openssl req -new $new_key -keyout "$1.key" -subj "/O=$1" |
    openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -days "$2" -extfile extensions -out "$1.pem"
}

self_signed ca
self_signed other
signed expired 0 DNS:localhost
signed server 2 DNS:localhost,DNS:kv.test,IP:::1
signed client 2 DNS:client.test
