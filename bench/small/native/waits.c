/* The quantiles of waits, to within one percent. */

#include <math.h>

#include "load.h"

/* Each bucket begins 1 % above the one before it, and the first at a microsecond. */
static const double BUCKETS_PER_E = 100;

void waits_add(Waits *waits, double seconds)
{
    double bucket = BUCKETS_PER_E * log(fmax(1e6 * seconds, 1));
    waits->counts[(int)fmin(bucket, WAIT_BUCKETS - 1)]++;
    waits->total++;
}

double waits_quantile_ms(const Waits *waits, double share)
{
    int64_t rank = (int64_t)ceil(share * (double)waits->total);
    int bucket = 0;
    while ((rank -= waits->counts[bucket]) > 0)
        bucket++;
    return exp((bucket + 0.5) / BUCKETS_PER_E) / 1e3;
}
