/* The function Shop.Native.add_tax/1. Amounts are in cents. */
#include <hermod/native.h>

HM_OPTIONAL(maybe_cents, uint64)
HM_STRUCT(price, "Shop.Price", (uint32, net), (uint8, percent), (maybe_cents, gross))

HM_DEF(price, add_tax, (price, price)) {
    uint64_t tax = ((uint64_t)price.net * price.percent + 50) / 100;
    price.gross = (struct maybe_cents){true, price.net + tax};
    return price;
}
HM_PARALLEL(add_tax)
