/*
 * auth_make.h - requests of the Auth service, each in one expression, as in api_make.h.
 */
#ifndef SYNOD_TESTS_SUPPORT_AUTH_MAKE_H
#define SYNOD_TESTS_SUPPORT_AUTH_MAKE_H

#include "lab/support/api_make.h"
#include "proto/pb.h"

#define AUTH_ENABLE                                                                                \
    API_NEW(AuthEnableRequest, auth_enable_request,                                                \
            .synod_key = API_DATA("a key that has thirty-two bytes."))
#define AUTH_DISABLE API_NEW(AuthDisableRequest, auth_disable_request)
#define USER_ADD(user, ...)                                                                        \
    API_NEW(AuthUserAddRequest, auth_user_add_request, .name = PB_TEXT(user), __VA_ARGS__)
#define USER_DELETE(user)                                                                          \
    API_NEW(AuthUserDeleteRequest, auth_user_delete_request, .name = PB_TEXT(user))
#define USER_PASSWORD(user, ...)                                                                   \
    API_NEW(AuthUserChangePasswordRequest, auth_user_change_password_request,                      \
            .name = PB_TEXT(user), __VA_ARGS__)
#define USER_GRANT(to, what)                                                                       \
    API_NEW(AuthUserGrantRoleRequest, auth_user_grant_role_request, .user = PB_TEXT(to),           \
            .role = PB_TEXT(what))
#define USER_REVOKE(from, what)                                                                    \
    API_NEW(AuthUserRevokeRoleRequest, auth_user_revoke_role_request, .name = PB_TEXT(from),       \
            .role = PB_TEXT(what))
#define ROLE_ADD(what) API_NEW(AuthRoleAddRequest, auth_role_add_request, .name = PB_TEXT(what))
#define ROLE_DELETE(what)                                                                          \
    API_NEW(AuthRoleDeleteRequest, auth_role_delete_request, .role = PB_TEXT(what))
/* As in ROLE_GRANT("r", READ, "a", API_TO("b")). */
#define ROLE_GRANT(what, type, from, ...)                                                          \
    API_NEW(AuthRoleGrantPermissionRequest, auth_role_grant_permission_request,                    \
            .name = PB_TEXT(what),                                                                 \
            .perm = API_NEW(Permission, permission, .permtype = API__PERMISSION__TYPE__##type,     \
                            .key = API_DATA(from), __VA_ARGS__))
#define ROLE_REVOKE(what, from, ...)                                                               \
    API_NEW(AuthRoleRevokePermissionRequest, auth_role_revoke_permission_request,                  \
            .role = PB_TEXT(what), .key = API_DATA(from), __VA_ARGS__)

#endif
