/*
 * test_figure.c - the claims of all figures are about something that is run.
 *
 * run-tests: long, also in asan-test
 */
#include "lab/compare/figures/figure.h"

#include "tests/support/test.h"

static bool names_something(const struct experiment *e, const char *row, const char *column)
{
    return experiment_next(e, row, column, NULL) != NULL;
}

/* A name that nothing has would be a check that nobody misses. */
TEST(test_figure_claims_name_what_is_run)
{
    const struct experiment_options options = {.seed = 1, .quick = true, .real = true};
    for (uint32_t i = 0; figure_at(i) != NULL; i++) {
        const struct figure_ops *ops = figure_at(i);
        struct experiment e;
        experiment_init(&e, ops->kind, &options);
        ops->plan(&e);
        for (uint32_t k = 0; k < ops->claims_count; k++) {
            const struct claim *c = &ops->claims[k];
            const char *over_row = c->over_row != NULL ? c->over_row : c->rows;
            const char *over_column = c->over_column != NULL ? c->over_column : c->columns;
            if (!names_something(&e, c->rows, c->columns) ||
                !names_something(&e, over_row, over_column)) {
                fail_msg("%s, claim %u: nothing is called %s, %s", ops->name, k, c->rows,
                         c->columns);
            }
        }
        experiment_release(&e);
    }
}
