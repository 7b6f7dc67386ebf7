image: shop:dev
services:
  front: {port: 8080}
  ledger: {port: 8080}
  worker: {}
stores:
  redis:
    image: shop-redis:dev
    port: 6379
    args: [--dir, /data, --protected-mode, "no", --appendonly, "yes", --appendfsync, always, --hz, "1"]
  postgres:
    image: shop-postgres:dev
    port: 5432
    args: []
