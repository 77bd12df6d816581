/*
 * state_folder.h - which folder of a data directory holds the current state.
 *
 * A snapshot fills a staging database, which then takes the place of the old state. So two folders
 * take turns, and the log counts the switches. After a crash, both folders may exist.
 */
#ifndef SYNOD_KV_DATADIR_STATE_FOLDER_H
#define SYNOD_KV_DATADIR_STATE_FOLDER_H

#define STATE_FIRST "state"
#define STATE_SECOND "state2"

/* These lists are for initializers. Each state has a second database in a subfolder. */
#define STATE_FOLDERS STATE_FIRST, STATE_SECOND
#define STATE_DATABASES STATE_FIRST, (STATE_FIRST "/series"), STATE_SECOND, (STATE_SECOND "/series")

struct logstore;

/* Return the names that the log gives the two folders. `log` is NULL for a new directory. */
const char *state_folder_current(const struct logstore *log);
const char *state_folder_staging(const struct logstore *log);

/* Returns the folder that a tool should read: the only one in `dir`, since the log may be old, and
 * otherwise the current one. `log` is NULL if it is lost; the result is then NULL if both exist. */
const char *state_folder_find(const char *dir, const struct logstore *log);

#endif
