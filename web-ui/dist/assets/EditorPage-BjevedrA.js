import{n as e}from"./rolldown-runtime-WkwZ5CU-.js";import{A as t,C as n,E as r,M as i,a,h as o,j as s,m as c,v as l}from"./libraries-C4tmFJX5.js";import{$t as u,Bt as d,Ct as f,U as p,Ut as m,Xn as h,Zn as g,_r as _,an as v,cn as y,dr as b,dt as x,en as S,nt as C,on as w,rn as T,sn as ee,wt as E,xr as D}from"./shared-jmkODL9K.js";/* empty css                  */import{t as O}from"./Reason-CGvyzwQU.js";import{a as te,i as ne,r as k,t as A}from"./CodeArea-Cr7OhoIz.js";import{r as j}from"./flow-DrMQpa-o.js";import{a as M,c as N,i as re,o as ie,s as ae}from"./requests-CWAPBLea.js";import{n as oe}from"./EntryRows-Bd_Q7NHy.js";var P=e(i(),1),F=s(),I=`Could not apply the pipeline`;function se({draft:e,plan:r,isNew:i,onClose:a}){let{name:o}=e,s=t(),c=l(),u=n({mutationFn:()=>M(e,{replay:r.needs_replay}),onSuccess:()=>s.invalidateQueries({refetchType:`none`})}),d=()=>u.mutate(void 0,{onSuccess:()=>void c({to:`/pipelines/$pipeline`,params:{pipeline:o},ignoreBlocker:!0})}),p=u.isPending||u.isSuccess;return i&&r.action!==`create`?(0,F.jsxs)(f,{title:`The name is taken`,onClose:a,children:[(0,F.jsxs)(`p`,{children:[`A pipeline named `,(0,F.jsx)(`b`,{className:`wrap`,children:o}),` exists already. Choose another name, or edit that pipeline.`]}),(0,F.jsx)(`form`,{method:`dialog`,className:`controls`,children:(0,F.jsx)(`button`,{type:`submit`,className:`button primary`,children:`Back to the text`})})]}):r.needs_replay||r.loses_state.length>0?(0,F.jsxs)(C,{title:`Apply and lose state`,name:o,action:r.needs_replay?`Apply and replay`:`Apply`,failure:I,error:u.error,isPending:p,details:(0,F.jsx)(R,{plan:r}),onConfirm:d,onClose:a,children:[`This change cannot keep the state.`,r.needs_replay&&` Every step starts empty, and the input is read again. The new results follow the earlier ones.`]}):(0,F.jsxs)(f,{title:`Plan`,onClose:a,children:[(0,F.jsx)(`p`,{children:L(r)}),(0,F.jsx)(R,{plan:r}),u.isError&&(0,F.jsx)(v,{error:u.error,title:I}),(0,F.jsx)(E,{children:(0,F.jsx)(`button`,{type:`button`,className:`button primary`,disabled:p,onClick:d,children:`Apply`})})]})}function L({action:e}){return e===`create`?`This creates the pipeline and starts it.`:e===`none`?`Nothing changes in how the pipeline runs.`:`This changes the pipeline. Its state and positions are kept.`}function R({plan:{action:e,changes:t,loses_state:n,create_topics:r,warnings:i}}){let a=r.map(({name:e,partitions:t,internal:n})=>`\`${e}\` with ${D(t,`partition`)}${n?` (internal)`:``}`);return(0,F.jsxs)(`div`,{className:`plan`,"data-plan":e,children:[(0,F.jsx)(z,{title:`State that is lost`,items:n}),(0,F.jsx)(z,{title:`Changes`,items:t}),(0,F.jsx)(z,{title:`New topics`,items:a}),[...new Set(i)].map(e=>(0,F.jsx)(T,{tone:`warn`,children:u(e)},e))]})}function z({title:e,items:t}){return t.length===0?null:(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(`h3`,{children:e}),(0,F.jsx)(`ul`,{children:[...new Set(t)].map(e=>(0,F.jsx)(`li`,{children:u(e)},e))})]})}var B=36,V=e=>(0,F.jsx)(oe,{payload:e===null?{kind:`null`,text:``}:{kind:`text`,text:e}});function H({label:e,rows:t,isWindowed:n,below:r}){let i=[{header:`Key`,className:`mono wrap`,cell:({key:e})=>V(e)},{header:n?`Window start`:`Time`,className:`fit under`,cell:({start:e})=>e===null?`–`:(0,F.jsx)(ee,{millis:e})}],a=t.some(({value:e})=>e!==null&&e.length>B);return a||i.push({header:`Value`,className:`full mono wrap`,cell:({value:e})=>V(e)}),(0,F.jsx)(m,{label:e,columns:i,rows:t,rowKey:({id:e})=>e,marks:({key:e,value:t})=>({"data-key":e??void 0,"data-value":t??`null`}),below:a?e=>(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(`div`,{className:`mono wrap`,children:V(e.value)}),r?.(e)]}):r})}var U=[[`3`,`3 records`],[`10`,`10 records`],[`100`,`100 records`]];function W({preview:{errors:e,warnings:t,input:n,steps:r}}){let[i,a]=(0,P.useState)(`3`);return e.length>0?(0,F.jsx)(S,{children:`Records appear when the text has no errors.`}):(0,F.jsxs)(`div`,{className:`samples`,children:[[...new Set(t)].map(e=>(0,F.jsx)(T,{tone:`warn`,children:(0,F.jsx)(`span`,{className:`wrap`,children:u(e)})},e)),n.length===0?(0,F.jsx)(S,{children:`The input has no records to try the steps on. Produce some, and they appear here.`}):(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(b,{label:`Records shown for each step`,value:i,options:U,onChange:a}),(0,F.jsx)(G,{id:`input`,title:`Input`,records:n,rejected:[],limit:Number(i)}),r.map(e=>(0,F.jsx)(G,{id:String(e.index),title:`After ${j(e)}, line ${e.line}`,records:e.records,rejected:e.rejected,limit:Number(i)},e.index))]})]})}function G({id:e,title:t,records:n,rejected:r,limit:i}){let a=r.slice(0,i).map(({reason:e,record:t},n)=>Object.assign(K(t,n),{reason:e}));return(0,F.jsxs)(`div`,{"data-sample":e,"data-records":n.length,"data-rejected":r.length,children:[(0,F.jsxs)(`div`,{className:`controls`,children:[(0,F.jsx)(`h3`,{className:`wrap`,children:t}),(0,F.jsx)(`span`,{className:`quiet`,children:D(n.length,`record`)}),r.length>0&&(0,F.jsxs)(y,{tone:`warn`,children:[_(r.length),` rejected`]})]}),n.length>0&&(0,F.jsx)(H,{label:t,rows:n.slice(0,i).map(K),isWindowed:n.some(({window:e})=>e)}),a.length>0&&(0,F.jsx)(H,{label:`${t}: rejected`,rows:a,isWindowed:r.some(({record:e})=>e.window),below:({reason:e})=>(0,F.jsx)(`span`,{className:`wrap`,children:(0,F.jsxs)(y,{tone:`warn`,children:[`Rejected: `,(0,F.jsx)(O,{text:e})]})})})]})}function K({key:e,value:t,timestamp_ms:n,window:r},i){return{id:i,key:e??null,value:t??null,start:r?.start_ms??n??null}}function q({name:e,saved:t,modules:i,isNew:a,children:o}){let[s,c]=(0,P.useState)(t),l=(0,P.useRef)(null),u=r(re({name:p(e),text:p(s),modules:i})),d=u.data?.preview,f=n({mutationFn:e=>M(e,{dry_run:!0})}),m=u.data?.text===s,h=f.variables?.text===s&&f.variables.name===e,_=h?ae(f.error):[],y=_.length>0?_:d?.errors??[],b=_.length>0||m,x=e=>{c(e),f.reset()},S=e=>{l.current!==null&&k(l.current,e)};return(0,F.jsxs)(F.Fragment,{children:[(0,F.jsxs)(`div`,{className:`split even`,"data-preview":m?`current`:`stale`,children:[(0,F.jsxs)(`form`,{className:`draft`,onSubmit:t=>{t.preventDefault(),f.isPending||f.mutate({name:e,text:s,modules:i})},children:[o,(0,F.jsx)(A,{ref:l,label:`Text`,text:s,errors:b?y:[],onChange:x}),(0,F.jsxs)(`div`,{"aria-live":`polite`,children:[(0,F.jsx)(ce,{errors:y,text:b?s:null,onEdit:S}),(0,F.jsx)(le,{steps:d?.steps??[],text:m?s:null,onEdit:S})]}),h&&f.isError&&_.length===0&&(0,F.jsx)(v,{error:f.error,title:`Could not plan the pipeline`}),(0,F.jsxs)(`p`,{className:`controls`,children:[(0,F.jsx)(`button`,{type:`submit`,className:`button primary`,"aria-disabled":f.isPending,children:`Review the plan`}),_.length>0&&(0,F.jsx)(`span`,{className:`bad`,role:`alert`,children:`Correct the errors first.`})]})]}),(0,F.jsxs)(g,{title:`Preview`,summary:`The latest input records after each step. Nothing is written.`,children:[(0,F.jsx)(w,{query:u,what:`the preview`}),d!==void 0&&(0,F.jsx)(W,{preview:d})]})]}),h&&f.isSuccess&&(0,F.jsx)(se,{draft:f.variables,plan:f.data,isNew:a,onClose:()=>f.reset()}),(0,F.jsx)(ue,{isChanged:s!==t})]})}function ce({errors:e,text:t,onEdit:n}){return e.map(({line:e,column:r,message:i,corrected_line:a},o)=>(0,F.jsxs)(T,{tone:`bad`,action:typeof a==`string`&&(0,F.jsxs)(`button`,{type:`button`,className:`button`,disabled:t===null,onClick:()=>n(te(t??``,e,a)),children:[`Correct line `,e]}),children:[(0,F.jsxs)(`p`,{className:`wrap`,"data-error":`${e}:${r}`,children:[(0,F.jsx)(J,{line:e,column:r,text:t,onEdit:n}),` `,u(i)]}),typeof a==`string`&&(0,F.jsx)(`pre`,{children:a})]},o))}function le({steps:e,text:t,onEdit:n}){return e.filter(({rejected:e})=>e.length>0).map(e=>(0,F.jsx)(T,{tone:`warn`,children:(0,F.jsxs)(`p`,{className:`wrap`,"data-rejecting":e.line,children:[(0,F.jsx)(J,{line:e.line,text:t,onEdit:n}),` `,j(e),` rejects `,D(e.rejected.length,`record`),` of the preview. First reason: `,(0,F.jsx)(O,{text:e.rejected[0]?.reason})]})},e.index))}function J({line:e,column:t,text:n,onEdit:r}){return(0,F.jsxs)(`button`,{type:`button`,className:`name result-key`,title:`Go to this place`,disabled:n===null,onClick:()=>{let i=ne(n??``,e,t??1);r({from:i,to:i,insert:``,selection:[i,i]})},children:[`Line `,e,t!==void 0&&`, column ${t}`,`:`]})}var Y=({search:e})=>`recipe`in e?e.recipe:void 0;function X({current:e,next:t}){return e.pathname!==t.pathname||Y(e)!==Y(t)}function ue({isChanged:e}){let t=a({shouldBlockFn:X,disabled:!e,withResolver:!0});return t.status===`blocked`?(0,F.jsxs)(f,{title:`Discard your changes?`,onClose:t.reset,children:[(0,F.jsx)(`p`,{children:`The text has changes that are not applied.`}),(0,F.jsx)(E,{children:(0,F.jsx)(`button`,{type:`button`,className:`button danger`,onClick:t.proceed,children:`Discard changes`})})]}):null}var Z=[{id:`count`,title:`Count per minute`,text:`# Replace the topics and fields with your own.
from: orders
idle_after: 10s
steps:
  - key: value.country
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: update
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-minute
`},{id:`daily`,title:`Daily totals`,text:`# At the end of a file, "Close windows" on the pipeline's page writes the last day.
from: orders
steps:
  - key: value.country
  - aggregate:
      name: per-day
      window: { type: calendar, unit: day, time_zone: UTC }
      emit: final
      fields:
        orders: count()
        revenue: sum(value.total)
to: orders-per-day
`},{id:`route`,title:`Filter and route`,text:`# Large orders leave at the route. The others reach the output.
from: orders
steps:
  - filter: value.total > 0
  - route:
      - when: value.total >= 1000
        to: large-orders
to: small-orders
`},{id:`enrich`,title:`Enrich`,text:`# The topic of a lookup is compacted, and has one record for each key.
from: orders
steps:
  - lookup:
      topic: countries
      key: value.country
      as: country_details
to: enriched-orders
`},{id:`sessions`,title:`Sessions`,text:`# A customer's session ends after 30 minutes without an order.
from: orders
idle_after: 1m
steps:
  - key: value.customer
  - aggregate:
      name: visits
      window: { type: session, gap: 30m }
      emit: final
      fields:
        orders: count()
        spent: sum(value.total)
to: customer-sessions
`},{id:`dedupe`,title:`Remove duplicates`,text:`# Keeps the first order with each id within an hour.
from: orders
steps:
  - dedupe:
      by: value.id
      within: 1h
to: unique-orders
`},{id:`alert`,title:`Alert on a threshold`,text:`# Reports customers with more than ten orders in five minutes.
from: orders
idle_after: 10s
steps:
  - key: value.customer
  - aggregate:
      name: recent
      window: { type: tumbling, size: 5m }
      emit: final
      fields:
        orders: count()
  - filter: value.orders > 10
to: order-alerts
`}],de=c(`/pipelines/-/new`),fe=c(`/pipelines/$pipeline/edit`),Q=`Nothing changes until you have reviewed the plan and applied it.`,$=`[A-Za-z0-9_\\-]+`,pe={};function me(){let{recipe:e,name:t=``,text:n}=de.useSearch(),r=Z.find(({id:t})=>t===e)??Z[0],[i,a]=(0,P.useState)(t),s=RegExp(`^${$}$`).test(i);return(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(h,{title:`New pipeline`,parent:(0,F.jsx)(o,{to:`/pipelines`,children:`Pipelines`}),summary:Q}),(0,F.jsxs)(`nav`,{className:`controls recipes`,"aria-label":`Recipes`,children:[(0,F.jsx)(`span`,{className:`quiet`,children:`Start from`}),Z.map(({id:e,title:t})=>(0,F.jsx)(o,{className:e===r.id&&n===void 0?`button chosen`:`button`,from:`/pipelines/-/new`,search:t=>({...t,recipe:e,text:void 0}),replace:!0,children:t},e))]}),(0,F.jsx)(q,{name:s?i:``,saved:n??r.text,modules:pe,isNew:!0,children:(0,F.jsx)(x,{label:`Name`,hint:`Letters, digits, underscore and hyphen`,children:e=>(0,F.jsx)(`input`,{...e,required:!0,pattern:$,autoComplete:`off`,value:i,onChange:e=>a(e.target.value)})})},e)]})}function he(){let{pipeline:e}=fe.useParams(),t=r({...N(e),refetchOnMount:`always`}),n=r({...ie(e),refetchOnMount:`always`}),[i,a]=(0,P.useState)(null);return i===null&&t.isSuccess&&t.isFetchedAfterMount&&n.isSuccess&&n.isFetchedAfterMount&&a({text:t.data,modules:n.data.modules}),(0,F.jsxs)(F.Fragment,{children:[(0,F.jsx)(h,{title:`Edit`,parent:(0,F.jsx)(d,{pipeline:e}),documentTitle:[`Edit`,e,`Pipelines`],summary:Q}),i===null?(0,F.jsx)(w,{query:t.isSuccess?n:t,what:`the pipeline`,children:(0,F.jsx)(o,{className:`button`,to:`/pipelines`,children:`All pipelines`})}):(0,F.jsxs)(F.Fragment,{children:[t.data!==i.text&&(0,F.jsx)(T,{tone:`warn`,children:`The pipeline has changed since you opened it. Applying your text undoes that change.`}),(0,F.jsx)(q,{name:e,saved:i.text,modules:{...i.modules,...n.data?.modules},isNew:!1})]})]})}export{he as EditPipelinePage,me as NewPipelinePage};