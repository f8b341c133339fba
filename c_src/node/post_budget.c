#include "node/post_budget.h"

#include <stdlib.h>
#include <string.h>

#include <hermod/hash.h>

#include "base/bytes.h"

#define HASH_FUNCTION(key, size, hash) ((hash) = (unsigned)hm_secret_hash_bytes(key, size))
#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->is_lost = true)
#include "base/hash.h"

struct post_budget {
    UT_hash_handle hh;
    struct post_budgets *budgets;
    size_t used_bytes;
    bool is_lost;
    unsigned char key[];
};

/* Under the lock. NULL without memory. */
static struct post_budget *post_budget_for(struct post_budgets *budgets, struct bytes key) {
    struct post_budget *budget;
    HASH_FIND(hh, budgets->table, key.at, key.size, budget);
    if (budget || !(budget = calloc(1, sizeof *budget + key.size)))
        return budget;
    budget->budgets = budgets;
    memcpy(budget->key, key.at, key.size);
    HASH_ADD_KEYPTR(hh, budgets->table, budget->key, key.size, budget);
    if (!budget->is_lost)
        return budget;
    free(budget);
    return NULL;
}

int post_budget_hold(struct post_budgets *budgets, hm_address to, size_t bytes, size_t max_bytes, struct post_budget **result) {
    const uint32_t pid_key[] = {0, to.pid.id, to.pid.serial}; /* no name begins with a zero */
    pthread_mutex_lock(&budgets->lock);
    struct post_budget *budget = post_budget_for(budgets, to.name ? bytes_of(to.name, strlen(to.name)) : bytes_of(pid_key, sizeof pid_key));
    int error = HM_OK;
    if (!budget) {
        error = HM_ENOMEM;
    } else if (budget->used_bytes && budget->used_bytes + bytes > max_bytes) {
        error = HM_ELIMIT;
    } else {
        budget->used_bytes += bytes;
        *result = budget;
    }
    pthread_mutex_unlock(&budgets->lock);
    return error;
}

void post_budget_release(struct post_budget *budget, size_t bytes) {
    if (!budget)
        return;
    struct post_budgets *budgets = budget->budgets;
    pthread_mutex_lock(&budgets->lock);
    budget->used_bytes -= bytes;
    if (!budget->used_bytes) {
        HASH_DEL(budgets->table, budget);
        free(budget);
    }
    pthread_mutex_unlock(&budgets->lock);
}
