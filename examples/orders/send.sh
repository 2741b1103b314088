#!/bin/sh
# Sign an order and send it, as a shop would: WEBHOOK_SECRET=… send.sh URL JSON
set -eu
stamp=$(date +%s)
signature=$(printf '%s.%s' "$stamp" "$2" | openssl dgst -sha256 -hmac "$WEBHOOK_SECRET" -r | cut -d ' ' -f 1)
curl -sS -w ' %{http_code}\n' -H "Webhook-Timestamp: $stamp" -H "Webhook-Signature: $signature" \
  -H 'Content-Type: application/json' --data-raw "$2" "$1"
